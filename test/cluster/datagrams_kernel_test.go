package cluster

import (
	"fmt"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
)

const (
	// likeKubeProxy drops the packets that netfilter finds invalid. It also counts the datagrams of datagramPair.
	likeKubeProxy = `nft 'table inet w { counter seen {}; chain KUBE-FORWARD { ct state invalid drop; }
		chain f { type filter hook forward priority 0; udp sport . udp dport { 7000 . 7001, 7001 . 7000 } counter name seen; jump KUBE-FORWARD; }
		chain nat { type nat hook prerouting priority -100; }; }'`

	datagramService = `{apiVersion: v1, kind: Service, metadata: {name: b, namespace: t}, spec: {clusterIPs: [10.96.0.9, "fd00:96::9"],
		selector: {pod: b}, ports: [{port: 70, targetPort: 7001, protocol: UDP}]}}`
)

// datagramPair has a socket in each pod, of one family.
type datagramPair struct {
	pair
	t              *testing.T
	family         int
	client, server *net.UDPConn
}

func TestUDPBypassesTheStackOnlyIfNetfilterWouldNotTranslateIt(t *testing.T) {
	for _, routing := range []string{"native", "vxlan"} {
		t.Run(routing, func(t *testing.T) {
			p := startPair(t, testutils.Kernel(t, tools...), "--routing="+routing, "--masquerade=nftables", "--service-cidrs=10.96.0.0/16,fd00:96::/112")
			p.n1.Write("service.yaml", datagramService)
			for _, n := range p.Boxes {
				box.Sh(t, n.Node(), likeKubeProxy)
			}

			var families []datagramPair
			for i, service := range []string{"10.96.0.9:70", "[fd00:96::9]:70"} {
				d := datagramPair{p, t, i, udp(t, p.a.Netns, p.a.Addresses[i], 7000), udp(t, p.b.Netns, p.b.Addresses[i], 7001)}
				direct := netip.AddrPortFrom(p.b.Addresses[i], 7001)
				d.awaitBypass("a flow without answers", func() { d.deliver(direct, 1) })
				d.awaitBypass("an answered flow", func() { d.call(direct, 1) })
				d.call(direct, 5000) // fragments
				d.checkSegmentation(direct)
				d.checkTranslatedWays(direct)
				d.awaitBypass("a flow through a Service", func() { d.call(netip.MustParseAddrPort(service), 1) })
				d.awaitBypass("the direct flow again", func() { d.call(direct, 1) })
				d.checkErrors()
				families = append(families, d)
			}

			box.Sh(t, p.n2.Node(), "nft 'table inet admin { chain f { type filter hook forward priority 10; udp dport 7001 drop; }; }'")
			for _, d := range families {
				d.awaitCut("a rule of the firewall")
			}
			box.Sh(t, p.n2.Node(), "nft delete table inet admin")
			for _, d := range families {
				d.awaitBypass("a flow after the firewall", func() { send(t, d.client, d.server, "?"); receive(t, d.server) })
			}

			p.n1.Write("policy.yaml", policyOf("b", "ingress: [{}]"))
			for _, d := range families {
				d.awaitCut("a policy")
			}
		})
	}
}

// deliver sends a datagram to an address that leads to the server, and returns the source that the server sees.
func (d datagramPair) deliver(to netip.AddrPort, size int) netip.AddrPort {
	text := strings.Repeat("?", size)
	_, err := d.client.WriteToUDPAddrPort([]byte(text), to)
	require.NoError(d.t, err)
	got, from := receive(d.t, d.server)
	require.Equal(d.t, text, got)
	return from
}

// call is deliver with an answer, which must come from the called address.
func (d datagramPair) call(to netip.AddrPort, size int) {
	text := strings.Repeat("!", size)
	_, err := d.server.WriteToUDPAddrPort([]byte(text), d.deliver(to, size))
	require.NoError(d.t, err)
	got, from := receive(d.t, d.client)
	require.Equal(d.t, text, got)
	require.Equal(d.t, to, from)
}

// awaitBypass repeats an exchange until the netfilter of neither node sees it.
func (d datagramPair) awaitBypass(what string, exchange func()) {
	seen := func() string {
		return box.Sh(d.t, d.n1.Node(), "nft list counter inet w seen") + box.Sh(d.t, d.n2.Node(), "nft list counter inet w seen")
	}
	d.n1.Eventually(what+" bypasses the stack", func() bool {
		before := seen()
		for range 20 {
			exchange()
		}
		return seen() == before
	})
}

func (d datagramPair) awaitCut(by string) {
	d.n1.Eventually(by+" cuts the open flow", func() bool {
		send(d.t, d.client, d.server, "?")
		require.NoError(d.t, d.server.SetReadDeadline(time.Now().Add(200*time.Millisecond)))
		_, err := d.server.Read(make([]byte, 1))
		return err != nil
	})
}

// checkSegmentation sends three datagrams as one packet, as QUIC does.
func (d datagramPair) checkSegmentation(to netip.AddrPort) {
	setSegment := func(size int) {
		raw, err := d.client.SyscallConn()
		require.NoError(d.t, err)
		require.NoError(d.t, raw.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), unix.SOL_UDP, unix.UDP_SEGMENT, size) }))
		require.NoError(d.t, err)
	}
	setSegment(1000)
	defer setSegment(0)

	d.awaitBypass("a packet of several datagrams", func() {
		_, err := d.client.WriteToUDPAddrPort(make([]byte, 2500), to)
		require.NoError(d.t, err)
		for _, size := range []int{1000, 1000, 500} {
			got, _ := receive(d.t, d.server)
			require.Len(d.t, got, size)
		}
	})
}

// checkTranslatedWays lets the same sockets also talk through a translation on each node, as for a Service of kube-proxy
// and a host port. Each of these flows would have the ends of the direct one, if netfilter did not know that.
func (d datagramPair) checkTranslatedWays(direct netip.AddrPort) {
	ways := []netip.AddrPort{direct}
	for n, address := range map[*box.Box]netip.Addr{d.n1: outside.Addresses[d.family], d.n2: lab.NodeSpecs(2)[1].Uplink[d.family]} {
		box.Sh(d.t, n.Node(), "nft 'add rule inet w nat %[1]s daddr %s udp dport 71 dnat %[1]s to %[3]s'", []string{"ip", "ip6"}[d.family], address, direct)
		ways = append(ways, netip.AddrPortFrom(address, 71))
	}

	for range 20 {
		for _, to := range ways {
			d.call(to, 1)
		}
	}
}

// checkErrors closes the server of a flow that bypasses the stack.
func (d datagramPair) checkErrors() {
	server := udp(d.t, d.b.Netns, d.b.Addresses[d.family], 0)
	var client net.Conn
	require.NoError(d.t, d.a.Netns.Do(func() (err error) { client, err = net.Dial("udp", server.LocalAddr().String()); return err }))
	defer func() { require.NoError(d.t, client.Close()) }()

	for i := range 4 {
		if i == 3 {
			require.NoError(d.t, server.Close())
		}
		_, err := fmt.Fprint(client, "?")
		require.NoError(d.t, err)
	}
	require.NoError(d.t, client.SetReadDeadline(time.Now().Add(patience)))
	_, err := client.Read(make([]byte, 1))
	require.ErrorIs(d.t, err, syscall.ECONNREFUSED)
}
