package cluster

import (
	"io"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/datapath/attach"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
)

// Both nodes drop invalid packets, as with kube-proxy. The connections stay open throughout.
func TestTCPBetweenPodsBypassesTheStack(t *testing.T) {
	p := startPair(t, testutils.Kernel(t, tools...), "--masquerade=nftables")
	for _, n := range p.Boxes {
		box.Sh(t, n.Node(), "nft 'table inet w { counter seen {}; chain f { type filter hook forward priority 0; meta l4proto tcp meta length gt 200 counter name seen; jump KUBE-FORWARD; }; chain KUBE-FORWARD { ct state invalid drop; }; }'")
	}
	var ends [][2]net.Conn
	connect := func() {
		for _, b := range p.b.Addresses {
			var l net.Listener
			var c [2]net.Conn
			require.NoError(t, p.b.Netns.Do(func() (err error) { l, err = net.Listen("tcp", netip.AddrPortFrom(b, 0).String()); return err }))
			require.NoError(t, p.a.Netns.Do(func() (err error) { c[0], err = net.DialTimeout("tcp", l.Addr().String(), patience); return err }))
			c[1], _ = l.Accept()
			l.Close()
			t.Cleanup(func() { c[0].Close(); c[1].Close() })
			ends = append(ends, c)
		}
	}
	// seenBy sends a megabyte each way, and reports whether the netfilter of a node saw any of it.
	seenBy := func(n *box.Box) bool {
		box.Sh(t, n.Node(), "nft reset counter inet w seen")
		for _, c := range ends {
			for i := range c {
				c[i].SetDeadline(time.Now().Add(time.Minute))
				go c[1-i].Write(make([]byte, 1<<20))
				_, err := io.CopyN(io.Discard, c[i], 1<<20)
				require.NoError(t, err)
			}
		}
		return !strings.Contains(box.Sh(t, n.Node(), "nft list counter inet w seen"), "packets 0 ")
	}
	onUplink := func(n *box.Box, do func(index int) error) {
		require.NoError(t, n.Node().Do(func() error { l, _ := netlink.LinkByName(lab.Uplink); return do(l.Attrs().Index) }))
	}
	attached := func(n *box.Box) (has bool) {
		onUplink(n, func(i int) (err error) { has, err = attach.HasUplink(i); return err })
		return has
	}
	p.n1.Eventually("new connections bypass the stack", func() bool { ends = nil; connect(); return !seenBy(p.n1) && !seenBy(p.n2) })
	p.n1.Write("policy.yaml", policyOf("b", "ingress: [{fromEndpoints: [{}]}]"))
	p.InForce(1)
	p.n2.Restart(t)
	require.False(t, seenBy(p.n2))

	onUplink(p.n1, attach.RemoveUplink)
	awaitWarning(t, p.n1, "the program on the uplink")
	require.False(t, seenBy(p.n1))
	setMTU := func(mtu int) { // on both nodes, because a veth silently drops a single segment that is too big
		for _, n := range p.Boxes {
			box.Sh(t, n.Node(), "ip link set %s mtu %d", lab.Uplink, mtu)
		}
	}
	setMTU(1400)
	require.False(t, seenBy(p.n1))
	for _, b := range p.b.Addresses {
		require.Contains(t, box.Sh(t, p.a.Netns, "ip route get %s", b), "mtu 1400", "the stack answers a segment that is too big")
	}
	setMTU(1500)

	p.n2.Restart(t, "--host-routing=stack")
	p.n2.Eventually("the program is gone", func() bool { return !attached(p.n2) })
	connect()
	require.True(t, seenBy(p.n2))
	p.n2.Restart(t, "--host-routing=bpf")
	p.n2.Eventually("the program is back", func() bool { return attached(p.n2) })
	require.True(t, seenBy(p.n2), "connections that began in the stack stay there")

	ends = nil
	connect()
	require.False(t, seenBy(p.n2))
	for _, c := range ends { // a keepalive would get a reset of its own
		require.NoError(t, c[0].(*net.TCPConn).SetKeepAlive(false))
	}
	p.n1.Write("policy.yaml", policyOf("b", `ingress: [{toPorts: [{ports: [{port: "1024", endPort: 65535, protocol: TCP}], rules: {http: [{}]}}]}]`))
	p.InForce(1)
	for _, c := range ends {
		_, _ = c[1].Write([]byte("late")) // a delayed acknowledgement may have caused the reset already
		_, err := c[0].Read(make([]byte, 1))
		require.ErrorIs(t, err, syscall.ECONNRESET, "the reset of a new HTTP rule reaches a silent client")
	}
}
