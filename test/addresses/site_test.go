package addresses

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/test/box"
)

var ports = []lab.Port{{Proto: types.ProtoTCP, Port: 80}, {Proto: types.ProtoTCP, Port: 81}}

// end is a pod, a node or an outside host, with its IPv4 address first.
type end struct {
	ns    lab.Netns
	addrs []netip.Addr
}

func addrs(texts ...string) (out []netip.Addr) {
	for _, s := range texts {
		out = append(out, netip.MustParseAddr(s))
	}
	return out
}

// site has the pod a on the node n1, and b on n2. Policies select only a and n1.
type site struct {
	*box.Cluster
	t                     *testing.T
	agent                 *box.Box // of n1
	n1, n2, a, b, outside end
}

func startSite(t *testing.T, env *testutils.Env) site {
	specs, host := lab.NodeSpecs(2), lab.Host{Name: "outside", Addresses: addrs("203.0.113.9", "2001:db8::9"), Ports: ports}
	c := box.StartCluster(t, box.Options{
		BPFRoot: env.BPFRoot, Hosts: []lab.Host{host},
		AgentFlags: []string{"--kube-proxy-replacement=full", "--service-cidrs=10.96.0.0/16,fd00:96::/112", "--host-policy=enforce", "--host-policy-grace=0"},
		Files:      map[string]string{"a.yaml": box.PodYAML("t", "a", "app=a", ""), "b.yaml": box.PodYAML("t", "b", "app=b", "")},
	}, specs, lab.Pod{Namespace: "t", Name: "a", Ports: ports}, lab.Pod{Namespace: "t", Name: "b", Ports: ports})
	nodes, err := lab.NodeObjects(specs)
	require.NoError(t, err)
	c.Boxes[0].Write(lab.NodesFile, strings.Replace(nodes, "name: n1", "name: n1\n    labels: {role: guarded}", 1))
	for _, b := range c.Boxes {
		b.Serve(b.Node(), ports...)
	}
	a, b := c.Record.Pods[0], c.Record.Pods[1]
	return site{Cluster: c, agent: c.Boxes[0], n1: end{c.Boxes[0].Node(), specs[0].Uplink}, n2: end{c.Boxes[1].Node(), specs[1].Uplink},
		a: end{a.Netns, a.Addresses}, b: end{b.Netns, b.Addresses}, outside: end{c.Record.Hosts[0].Netns, host.Addresses}}
}

func cilium(rules string) string {
	return "{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: p, namespace: t}, spec: {endpointSelector: {matchLabels: {app: a}}, " + rules + "}}"
}

func kubernetes(rules string) string {
	return "{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: p, namespace: t}, spec: {podSelector: {matchLabels: {app: a}}, " + rules + "}}"
}

func hostPolicy(rules string) string {
	return "{apiVersion: cilium.io/v2, kind: CiliumClusterwideNetworkPolicy, metadata: {name: p}, spec: {nodeSelector: {matchLabels: {role: guarded}}, " + rules + "}}"
}

// enforce replaces the only policy.
func (s site) enforce(policy string) {
	s.t.Log(policy)
	s.agent.Write("policy.yaml", policy)
	s.InForce(1)
}

// write adds objects until the subtest ends.
func (s site) write(name, text string) {
	s.agent.Write(name, text)
	s.t.Cleanup(func() { require.NoError(s.t, os.RemoveAll(filepath.Join(s.agent.Source, name))) })
}

// flows returns a probe for each address of the destination.
func flows(from, to end, port uint16) (out []lab.Result) {
	for i, dst := range to.addrs {
		out = append(out, lab.Result{From: lab.Source{Netns: from.ns},
			Flow: lab.Flow{Proto: types.ProtoTCP, Src: netip.AddrPortFrom(from.addrs[i], 0), Dst: netip.AddrPortFrom(dst, port)}})
	}
	return out
}

func bothWays(a, b end, port uint16) []lab.Result {
	return append(flows(a, b, port), flows(b, a, port)...)
}

func (s site) eventually(what any, ok func() bool) {
	s.t.Helper()
	require.True(s.t, box.Soon(20*time.Second, 20*time.Millisecond, ok), "waiting for %v", what)
}

func (s site) allowed(probes ...[]lab.Result) {
	s.t.Helper()
	for _, p := range slices.Concat(probes...) {
		s.eventually(p.Flow, func() bool {
			return s.agent.Try(p.From.Netns, p.Flow.Src.Addr(), p.Flow.Dst.Addr(), lab.Port{Proto: p.Flow.Proto, Port: p.Flow.Dst.Port()}) == nil
		})
	}
}

func (s site) denied(probes ...[]lab.Result) {
	s.t.Helper()
	rec, err := lab.Follow(s.t.Context(), s.agent.Agent)
	require.NoError(s.t, err)
	results := slices.Concat(probes...)
	require.NoError(s.t, lab.SendProbes(s.t.Context(), results, lab.ProbeOptions{Denied: rec.Denied}))
	_, _, err = rec.Stop()
	require.NoError(s.t, err)
	for _, r := range results {
		require.False(s.t, r.Passed, "%v", r.Flow)
	}
}

func (s site) weir(command string) string {
	return box.Sh(s.t, s.n1.ns, "%s --socket %s %s 2>&1 || true", box.Binary(s.t, "weir"), s.agent.Socket(), command)
}

// says waits until a command on n1 prints a text.
func (s site) says(command, text string) {
	s.t.Helper()
	s.eventually(fmt.Sprintf("%q from weir %s", text, command), func() bool { return strings.Contains(s.weir(command), text) })
}
