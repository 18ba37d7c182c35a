package cluster

import (
	"net/netip"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
)

func TestAServiceLeadsToAnotherNode(t *testing.T) {
	p := startPair(t, testutils.Kernel(t, tools...), "--masquerade=nftables", "--service-cidrs=10.96.0.0/16,fd00:96::/112")
	const service = `apiVersion: v1
kind: Service
metadata: {name: b, namespace: t}
spec:
  clusterIPs: [10.96.0.1, "fd00:96::1"]
  selector: {pod: b}
  ports: [{name: web, port: 8000, targetPort: http}, {name: big, port: 70, targetPort: 7000, protocol: UDP}]
`
	web, clusterIPs := lab.Port{Proto: tcp80.Proto, Port: 8000}, []netip.Addr{netip.MustParseAddr("10.96.0.1"), netip.MustParseAddr("fd00:96::1")}
	apply := func(text string, used bool) {
		p.n1.Write("service.yaml", text)
		p.n1.Eventually("the Service is written", func() bool {
			s, err := p.n1.Agent.Service(t.Context(), "t", "b")
			return err == nil && (s.Frontends[0].Backends[0].Unused == "") == used
		})
	}
	const ports = `toPorts: [{ports: [{port: "80", protocol: TCP}, {port: "7000", protocol: UDP}]}]`
	p.n1.Write("policy.yaml", policyOf("a", "ingress: [{}], egress: [{toEndpoints: [{matchLabels: {pod: b}}], "+ports+"}]")+
		policyOf("b", "egress: [{}], ingress: [{fromEndpoints: [{matchLabels: {pod: a}}], "+ports+"}]"))
	p.InForce(2)
	apply(service, true)
	big := strings.Repeat("fragment", 1000)
	for i, ip := range clusterIPs {
		require.NoError(t, p.n1.Try(p.a.Netns, p.a.Addresses[i], ip, web))
		client, server, frontend := udp(t, p.a.Netns, p.a.Addresses[i], 0), udp(t, p.b.Netns, p.b.Addresses[i], 7000), netip.AddrPortFrom(ip, 70)
		_, err := client.WriteToUDPAddrPort([]byte(big), frontend)
		require.NoError(t, err)
		got, _ := receive(t, server)
		send(t, server, client, got)
		got, from := receive(t, client)
		require.Equal(t, big, got)
		require.Equal(t, frontend, from)
	}

	// B28: the client learns the path MTU for the cluster IP.
	box.Sh(t, p.n1.Node(), "ip link set %s mtu 1400", lab.Uplink)
	for i, ip := range clusterIPs {
		_, err := udp(t, p.a.Netns, p.a.Addresses[i], 0).WriteToUDPAddrPort(make([]byte, 1420), netip.AddrPortFrom(ip, 70))
		require.NoError(t, err)
		p.n1.Eventually("the route has the MTU", func() bool { return strings.Contains(box.Sh(t, p.a.Netns, "ip route get %s", ip), "mtu 1400") })
	}

	apply(service+"  internalTrafficPolicy: Local\n", false)
	for i, ip := range clusterIPs {
		require.ErrorIs(t, p.n1.Try(p.a.Netns, p.a.Addresses[i], ip, web), syscall.ECONNREFUSED)
	}
}
