package cluster

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/api/client"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
)

func TestEachAgentPredictsTheVerdictOfTheOtherNode(t *testing.T) {
	p := startPair(t, testutils.Kernel(t), "--deny-response=reject", "--host-policy=enforce", "--host-policy-grace=0")
	type end struct {
		netns lab.Netns
		addrs []netip.Addr
	}
	nodes := lab.NodeSpecs(2)
	a, b := end{p.a.Netns, p.a.Addresses}, end{p.b.Netns, p.b.Addresses}
	n1, n2 := end{p.n1.Node(), nodes[0].Uplink}, end{p.n2.Node(), nodes[1].Uplink}
	p.n1.Serve(n1.netns, tcp80)
	p.n2.Serve(n2.netns, tcp80)
	verdict := func(agent *box.Box, from, to netip.Addr) (string, string) {
		e, err := agent.Agent.Why(t.Context(), from.String(), to.String(), "80", "TCP", client.Request{})
		require.NoError(t, err)
		return string(e.Verdict), e.Text
	}
	enforce := func(policy string) {
		p.n1.Write("policy.yaml", policy)
		p.InForce(1)
	}

	for _, policy := range []string{
		policyOf("b", "ingress: [{fromEndpoints: [{matchLabels: {pod: a}}], toPorts: [{ports: [{port: http}]}]}]"),
		policyOf("b", "ingress: [{fromEntities: [host]}], egress: [{toEntities: [host]}]"),
		policyOf("b", "ingress: [{fromEntities: [remote-node]}], egress: [{toEntities: [remote-node]}]"),
		policyOf("b", "egress: [{toEndpoints: [{}], toPorts: [{ports: [{port: http}]}]}]"),
		`{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: block, namespace: t},
  spec: {podSelector: {}, ingress: [{from: [{ipBlock: {cidr: ` + a.addrs[0].String() + `/32}}]}]}}`,
		`{apiVersion: cilium.io/v2, kind: CiliumClusterwideNetworkPolicy, metadata: {name: nodes},
  spec: {nodeSelector: {}, ingress: [{fromEntities: [remote-node]}, {fromEndpoints: [{matchLabels: {pod: a}}]}]}}`,
	} {
		enforce(policy)
		for _, way := range [][2]end{{a, b}, {b, a}, {n1, b}, {n2, b}, {b, n1}, {b, n2}, {a, n2}, {n1, n2}} {
			for family, from := range way[0].addrs {
				to, want := way[1].addrs[family], "allow"
				if p.n1.Try(way[0].netns, from, to, tcp80) != nil {
					want = "deny"
				}
				for _, agent := range p.Boxes {
					have, text := verdict(agent, from, to)
					assert.Equal(t, want, have, "%s\n%s", policy, text)
				}
			}
		}
	}

	enforce(`{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: v4, namespace: t},
  spec: {podSelector: {}, ingress: [{from: [{ipBlock: {cidr: 0.0.0.0/0}}]}]}}`)
	for _, agent := range p.Boxes {
		require.Regexp(t, `(?s): mixed\n.*deny .*IPv6`, weir(t, "--socket", agent.Socket(), "why", "t/a", "t/b:80"))
	}

	requireUnknown := func(from, to netip.Addr, reason string) {
		have, text := verdict(p.n1, from, to)
		require.Equal(t, "unknown", have, text)
		require.Contains(t, text, reason)
	}
	enforce(policyOf("b", "ingress: [{}], egress: [{toFQDNs: [{matchName: example.com}]}]"))
	requireUnknown(b.addrs[0], outside.Addresses[0], "DNS answers")
	_, err := p.n1.Agent.PutPolicy(t.Context(), "own.yaml", []byte(`{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy,
  metadata: {name: own, namespace: t}, spec: {podSelector: {}, ingress: [{}]}}`))
	require.NoError(t, err)
	requireUnknown(a.addrs[0], b.addrs[0], "weir policy apply")
	p.n1.Write("never-read.yaml", "kind: [")
	awaitWarning(t, p.n1, "never-read.yaml")
	requireUnknown(b.addrs[0], a.addrs[0], "weir source list")
}
