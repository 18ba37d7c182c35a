package hubble

import (
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	dns "golang.org/x/net/dns/dnsmessage"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/api/client"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/test/box"
)

func listenUDP(t *testing.T, ns lab.Netns, port int) (c *net.UDPConn) {
	require.NoError(t, ns.Do(func() (err error) { c, err = net.ListenUDP("udp", &net.UDPAddr{Port: port}); return err }))
	t.Cleanup(func() { _ = c.Close() })
	return c
}

func dialUDP(t *testing.T, ns lab.Netns, to netip.Addr, port uint16) net.Conn {
	c, err := ns.Dial(t.Context(), "udp", netip.AddrPortFrom(to, port).String())
	require.NoError(t, err)
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// resolveOnce lets a client ask a server for a name, and the server answer with an address.
func resolveOnce(t *testing.T, client net.Conn, server *net.UDPConn, name string, addr netip.Addr) {
	asked := dns.MustNewName(name + ".")
	answer, err := (&dns.Message{
		Header:    dns.Header{Response: true},
		Questions: []dns.Question{{Name: asked, Type: dns.TypeA, Class: dns.ClassINET}},
		Answers:   []dns.Resource{{Header: dns.ResourceHeader{Name: asked, Class: dns.ClassINET}, Body: &dns.AResource{A: addr.As4()}}},
	}).Pack()
	require.NoError(t, err)
	require.NoError(t, client.SetDeadline(time.Now().Add(time.Minute)))
	require.NoError(t, server.SetDeadline(time.Now().Add(time.Minute)))

	buffer := make([]byte, 512)
	_, err = client.Write([]byte("query"))
	require.NoError(t, err)
	_, from, err := server.ReadFrom(buffer)
	require.NoError(t, err)
	_, err = server.WriteTo(answer, from)
	require.NoError(t, err)
	_, err = client.Read(buffer)
	require.NoError(t, err)
}

func TestADeniedOutsideHostHasTheNameThatItsPodLookedUpWithoutADNSRule(t *testing.T) {
	env := testutils.Kernel(t)
	resolver := netip.MustParseAddr("192.0.2.53")
	b := box.Start(t, box.Options{BPFRoot: env.BPFRoot, Hosts: []lab.Host{{Name: "resolver", Addresses: []netip.Addr{resolver}}}})
	b.Write("app.yaml", box.PodYAML("t", "app", "", ""))
	b.Write("dns.yaml", box.PodYAML("t", "dns", "", ""))
	b.Write("policy.yaml", `{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: app, namespace: t},
  spec: {endpointSelector: {matchLabels: {pod: app}}, egress: [{toFQDNs: [{matchName: near.test}]},
    {toEntities: [all], toPorts: [{ports: [{port: "53", protocol: UDP}]}]}]}}`)
	app, local := b.Add(lab.Pod{Namespace: "t", Name: "app"}), b.Add(lab.Pod{Namespace: "t", Name: "dns"})
	b.InForce(1)

	for _, c := range []struct {
		name         string
		netns        lab.Netns
		server, addr netip.Addr
	}{
		{"near.test", local.Netns, local.Addresses[0], netip.MustParseAddr("192.0.2.1")},
		{"far.test", b.Record.Hosts[0].Netns, resolver, netip.MustParseAddr("192.0.2.2")},
	} {
		resolveOnce(t, dialUDP(t, app.Netns, c.server, 53), listenUDP(t, c.netns, 53), c.name, c.addr)
		_, err := dialUDP(t, app.Netns, c.addr, 443).Write([]byte("hello"))
		require.NoError(t, err)

		record, _ := b.History(t)
		at := slices.IndexFunc(record.Rows(), func(r *history.Row) bool { return r.Example.ToAddr == c.addr })
		require.GreaterOrEqual(t, at, 0, c.name)
		require.Equal(t, history.Denied, record.Rows()[at].Outcome)
		require.Equal(t, []string{c.name}, record.Rows()[at].To.Names)

		e, err := b.Agent.Why(t.Context(), "t/app", c.name, "443", "UDP", client.Request{})
		require.NoError(t, err)
		require.EqualValues(t, gen.VerdictDeny, e.Verdict)
		_, err = b.Agent.Why(t.Context(), "t/dns", c.name, "443", "UDP", client.Request{})
		require.ErrorContains(t, err, "no outside host is named")
	}
}

func TestFlowsThatStillSendStayInTheHistory(t *testing.T) {
	env := testutils.Kernel(t)
	b := box.Start(t, box.Options{BPFRoot: env.BPFRoot})
	b.Write("app.yaml", box.PodYAML("t", "app", "", ""))
	b.Write("statsd.yaml", box.PodYAML("t", "statsd", "", ""))
	app, statsd := b.Add(lab.Pod{Namespace: "t", Name: "app"}), b.Add(lab.Pod{Namespace: "t", Name: "statsd"})
	b.Settle()

	for port, datagrams := range map[uint16]int{8125: 2, 8126: 1} {
		listenUDP(t, statsd.Netns, int(port))
		c := dialUDP(t, app.Netns, statsd.Addresses[0], port)
		for range datagrams {
			_, err := c.Write([]byte("calls:1|c"))
			require.NoError(t, err)
		}
	}
	ping, err := app.Netns.Dial(t.Context(), "ip4:icmp", statsd.Addresses[0].String())
	require.NoError(t, err)
	defer func() { _ = ping.Close() }()
	for range 3 {
		_, err := ping.Write([]byte{8, 0, 0xf7, 0xfe, 0, 1, 0, 0})
		require.NoError(t, err)
	}

	sent := time.Now()
	record, lines := b.History(t)
	require.ElementsMatch(t, []string{
		"t/app > t/statsd:8125 egress allowed open", "t/app > t/statsd:8125 ingress allowed open",
		"t/app > t/statsd:8126 egress allowed", "t/app > t/statsd:8126 ingress allowed",
	}, lines)
	pings := 0
	for _, r := range record.Rows() {
		require.Equal(t, r.Port != 8126, r.Last.After(sent), "%+v", r)
		if r.Protocol == types.ProtoICMP {
			require.EqualValues(t, 8, r.Port)
			require.False(t, r.Open)
			pings++
		}
	}
	require.Equal(t, 2, pings)
}
