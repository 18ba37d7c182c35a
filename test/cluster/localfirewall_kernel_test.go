package cluster

import (
	"fmt"
	"io"
	"net/netip"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/maps/ctmap"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/test/box"
)

const (
	freePort, httpPort = 81, 8080

	localObjects = `{apiVersion: v1, kind: Service, metadata: {name: b, namespace: t}, spec: {clusterIPs: [10.96.0.2, "fd00:96::2"], selector: {pod: b},
  ports: [{name: a, port: 80}, {name: b, port: 81}, {name: c, port: 81, protocol: UDP}, {name: d, port: 8080}]}}
---
`
	localRules = `ingress: [{fromEndpoints: [{}], toPorts: [{ports: [{port: "1", endPort: 8000}, {port: "9000", endPort: 65535}]},
  {ports: [{port: "8080", protocol: TCP}], rules: {http: [{path: /allowed}]}}]}]`
)

// The agent makes no regular check during the test, so only the kernel's notice can tell it of the rules.
func TestARuleOfTheFirewallHoldsAtOnceBetweenLocalPods(t *testing.T) {
	env := testutils.Kernel(t, tools...)
	n := box.Start(t, box.Options{
		BPFRoot:    env.BPFRoot,
		AgentFlags: []string{"--node-check=1h", "--service-cidrs=" + serviceRanges},
		Files: map[string]string{
			"a.yaml": box.PodYAML("t", "a", "", ""),
			"b.yaml": box.PodYAML("t", "b", "", ""),
			"c.yaml": localObjects + policyOf("b", localRules),
		},
	})
	open := []lab.Port{{Proto: types.ProtoTCP, Port: freePort}, {Proto: types.ProtoUDP, Port: freePort}}
	p := &firewallPair{pair: pair{n1: n, n2: n}}
	p.a = n.Add(lab.Pod{Namespace: "t", Name: "a"})
	p.b = n.Add(lab.Pod{Namespace: "t", Name: "b", Ports: append([]lab.Port{tcp80, {Proto: types.ProtoTCP, Port: httpPort}}, open...)})
	clusterIPs := []netip.Addr{netip.MustParseAddr("10.96.0.2"), netip.MustParseAddr("fd00:96::2")}
	box.Sh(t, n.Node(), "nft 'table inet w { counter seen {}; chain f { type filter hook forward priority 0; meta l4proto tcp counter name seen; }; }'")

	for range 2 {
		p.awaitBypass(t, n)
		p.connect(t)
		p.exchange(t)

		box.Sh(t, n.Node(), statefulFirewall)
		p.requireCut(t)
		awaitObstacle(t, n, "rule 2 of nft chain inet admin f could drop it")
		p.connect(t)
		p.exchange(t)

		for i, b := range p.b.Addresses {
			for _, to := range []netip.Addr{b, clusterIPs[i]} {
				require.Error(t, n.Try(p.a.Netns, p.a.Addresses[i], to, tcp80))
				for _, port := range open {
					require.NoError(t, n.Try(p.a.Netns, p.a.Addresses[i], to, port), "%s %v", to, port)
				}
				require.Contains(t, p.get(t, to, "/allowed"), " 200 ")
				require.Contains(t, p.get(t, to, "/other"), " 403 ")
			}
			p.checkDatagrams(t, i)
		}

		// The rules hold for open connections, and for those that the proxy would take.
		box.Sh(t, n.Node(), "nft insert rule inet admin f meta l4proto tcp drop")
		for _, c := range p.open {
			_, err := c[1].Write([]byte{0})
			require.NoError(t, err)
			require.NoError(t, c[0].SetReadDeadline(time.Now().Add(20*time.Millisecond)))
			_, err = c[0].Read(make([]byte, 1))
			require.Error(t, err)
		}
		for i, b := range p.b.Addresses {
			require.Error(t, n.Try(p.a.Netns, p.a.Addresses[i], b, lab.Port{Proto: types.ProtoTCP, Port: httpPort}))
		}

		require.Empty(t, n.Warnings(t))
		box.Sh(t, n.Node(), "nft delete table inet admin")
		for _, c := range p.open {
			require.NoError(t, c[0].SetReadDeadline(time.Now().Add(patience)))
			_, err := c[0].Read(make([]byte, 1))
			require.NoError(t, err)
		}
	}
}

// The last release lets local pods pass the firewall by, so netfilter does not know their connections.
func TestLocalConnectionsSurviveAnUpgradeBehindAStatefulFirewall(t *testing.T) {
	env := testutils.Kernel(t, tools...)
	release := box.FormerBinaries(t, box.LastRelease(t))
	n := box.Start(t, box.Options{
		BPFRoot:  env.BPFRoot,
		Binaries: release,
		Files:    map[string]string{"a.yaml": box.PodYAML("t", "a", "", ""), "b.yaml": box.PodYAML("t", "b", "", "")},
	})
	p := &firewallPair{pair: pair{n1: n, n2: n}}
	p.a = n.Add(lab.Pod{Namespace: "t", Name: "a"})
	p.b = n.Add(lab.Pod{Namespace: "t", Name: "b", Ports: []lab.Port{tcp80}})
	box.Sh(t, n.Node(), statefulFirewall)

	for range 2 {
		p.awaitTraffic(p.a, p.b)
		p.connect(t)
		p.exchange(t)

		n.Record.Agent = box.Binary(t, "weir-agent")
		n.Restart(t)
		p.requireCut(t)
		p.connect(t)
		p.exchange(t)

		n.Record.Agent = filepath.Join(release, "weir-agent")
		n.Restart(t)
	}
	p.exchange(t)
}

// get returns the status line of the answer to a request of pod a.
func (p *firewallPair) get(t *testing.T, to netip.Addr, path string) string {
	c, err := p.a.Netns.Dial(t.Context(), "tcp", netip.AddrPortFrom(to, httpPort).String())
	require.NoError(t, err)
	defer func() { _ = c.Close() }()
	require.NoError(t, c.SetDeadline(time.Now().Add(patience)))

	_, err = fmt.Fprintf(c, "GET %s HTTP/1.1\r\nHost: b\r\nConnection: close\r\n\r\n", path)
	require.NoError(t, err)
	answer, err := io.ReadAll(c)
	require.NoError(t, err)
	line, _, _ := strings.Cut(string(answer), "\r\n")
	return line
}

// checkDatagrams requires that a flow counts each packet once, and that fragments arrive.
func (p *firewallPair) checkDatagrams(t *testing.T, family int) {
	client, server := udp(t, p.a.Netns, p.a.Addresses[family], 0), udp(t, p.b.Netns, p.b.Addresses[family], 0)
	exchange := func(text string) {
		send(t, client, server, text)
		receive(t, server)
		send(t, server, client, text)
		receive(t, client)
	}
	exchange("small")
	exchange("small")

	flows, err := ctmap.Open(bpf.Root{Path: p.n1.Record.BPFRoot}, []ctmap.Family{ctmap.IPv4, ctmap.IPv6}[family])
	require.NoError(t, err)
	defer func() { _ = flows.Close() }()
	var packets uint64
	require.NoError(t, flows.Each(func(f ctmap.Flow) bool {
		if f.Initiator.String() == client.LocalAddr().String() && f.Responder.String() == server.LocalAddr().String() {
			packets += f.Packets
		}
		return true
	}))
	require.EqualValues(t, 4, packets)

	exchange(strings.Repeat("large", 2000))
}
