package cluster

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/api/client"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
)

// A pod that a rule denies by its labels must not pass while another node does not know
// these labels, whatever else the policy allows.
func TestUnknownPodsAreDeniedWhereAPolicySelects(t *testing.T) {
	p := startPair(t, testutils.Kernel(t, tools...))
	object := func(app string) string {
		return strings.TrimSuffix(box.PodYAML("t", "x", "app="+app, ""), "---\n") + "  nodeName: n2\n"
	}
	p.n1.Write("x.yaml", object("x"))
	p.InForce(0)
	x := p.n2.Add(lab.Pod{Namespace: "t", Name: "x", Ports: []lab.Port{tcp80}})
	p.awaitTraffic(x, p.a) // no policy selects a

	denied := func(from, to *lab.AttachedPod, reason string) {
		t.Helper()
		rec, err := lab.Follow(t.Context(), p.n1.Agent)
		require.NoError(t, err)
		for i := range 2 {
			client, server := udp(t, from.Netns, from.Addresses[i], 0), udp(t, to.Netns, to.Addresses[i], 0)
			send(t, client, server, "denied")
			requireSilence(t, server)
		}
		connections := []lab.Result{{From: lab.Source{Netns: from.Netns}, Flow: lab.Flow{Proto: tcp80.Proto, Src: netip.AddrPortFrom(from.Addresses[0], 0), Dst: netip.AddrPortFrom(to.Addresses[0], 80)}}}
		require.NoError(t, lab.SendProbes(t.Context(), connections, lab.ProbeOptions{Timeout: patience, Denied: rec.Denied}))
		require.False(t, connections[0].Passed)
		denials, events, err := rec.Stop()
		require.NoError(t, err)
		require.GreaterOrEqual(t, len(denials), 3)
		for _, e := range events {
			if f, _ := lab.FlowOf(e); f.Src.Addr() == from.Addresses[0] && denials[f] != nil {
				require.Equal(t, reason, e.Reason)
			}
		}
	}
	p.n1.Write("policy.yaml", policyOf("a", "enableDefaultDeny: {egress: false}, egressDeny: [{toEndpoints: [{matchLabels: {app: x}}]}]"))
	p.InForce(1)
	denied(p.a, x, "identity-unknown")
	p.awaitTraffic(x, p.a) // none selects it at ingress

	p.n1.Write("policy.yaml", policyOf("a", "ingress: [{fromEntities: [cluster, all]}], ingressDeny: [{fromEndpoints: [{matchLabels: {app: x}}]}]"))
	p.InForce(1)
	denied(x, p.a, "identity-unknown")
	p.awaitTraffic(p.a, x)
	p.awaitTraffic(p.b, p.a)
	require.Contains(t, weir(t, "--socket", p.n1.Socket(), "why", x.Addresses[0].String(), "t/a:80"), "deny by the rule for unknown pods")
	require.NotContains(t, weir(t, "--socket", p.n1.Socket(), "why", "world", "t/a:80"), "unknown pods")

	// Nothing gets through a restart, nor through the moment in which the pod becomes known.
	client, server := udp(t, x.Netns, x.Addresses[0], 0), udp(t, p.a.Netns, p.a.Addresses[0], 0)
	stop := stream(t, client, server)
	p.n1.Restart(t)
	status := fmt.Sprintf("status: {podIPs: [{ip: %q}, {ip: %q}]}\n", x.Addresses[0], x.Addresses[1])
	p.n1.Write("x.yaml", object("x")+status)
	p.n1.Eventually("n1 knows x", func() bool { return identityOf(t, p.n1, x.Addresses[0]) >= identity.MinimalNumericIdentity })
	p.InForce(1)
	_, delivered := stop()
	require.Zero(t, delivered)
	denied(x, p.a, "policy-deny")
	p.n1.Write("x.yaml", object("harmless")+status)
	p.awaitTraffic(x, p.a)
}

// An egress rule needs the port names of pods on other nodes, also right after a restart.
func TestNamedPortsOfOtherNodesSurviveARestart(t *testing.T) {
	p := startPair(t, testutils.Kernel(t, tools...))
	p.n1.Write("policy.yaml", policyOf("a", "egress: [{toEndpoints: [{}], toPorts: [{ports: [{port: log, protocol: UDP}]}]}]"))
	p.n1.Write("b.yaml", fmt.Sprintf(`{apiVersion: v1, kind: Pod, metadata: {name: b, namespace: t, labels: {pod: b}}, status: {podIP: %s},
  spec: {nodeName: n2, containers: [{name: c, ports: [{name: log, protocol: UDP, containerPort: 514}]}]}}`, p.b.Addresses[0]))
	p.InForce(1)
	p.n1.Eventually("n1 knows the port", func() bool {
		e, err := p.n1.Agent.Why(t.Context(), "t/a", "t/b", "514", "UDP", client.Request{})
		return err == nil && e.Egress.Verdict == gen.VerdictAllow
	})
	p.InForce(1)
	client := udp(t, p.a.Netns, p.a.Addresses[0], 0)
	allowed, other := stream(t, client, udp(t, p.b.Netns, p.b.Addresses[0], 514)), stream(t, client, udp(t, p.b.Netns, p.b.Addresses[0], 515))
	p.n1.Restart(t)
	p.n2.Restart(t)
	p.InForce(1)
	sent, delivered := allowed()
	require.Equal(t, sent, delivered)
	_, delivered = other()
	require.Zero(t, delivered)
}
