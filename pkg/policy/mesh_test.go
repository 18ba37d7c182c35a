package policy_test

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/policy/oracle"
	"github.com/weirnet/weir/pkg/policy/types"
	wtypes "github.com/weirnet/weir/pkg/types"
)

func inCluster(a labels.LabelArray, name string) labels.LabelArray {
	return a.With(labels.New(labels.SourceK8s, labels.KeyCluster, name))
}

func podsByCluster(operator labels.Operator, names ...string) types.Peer {
	return types.Peer{Labels: new(labels.NewSelector(
		labels.Requirement{Source: labels.SourceK8s, Key: labels.KeyPodNamespace, Operator: labels.Exists},
		labels.Requirement{Source: labels.SourceK8s, Key: labels.KeyCluster, Operator: operator, Values: names},
	))}
}

func TestAnUnknownPodOfAPeerPassesOnlyWhereEveryPodOfEveryPeerWould(t *testing.T) {
	unknown := addr("10.0.0.3")
	wide := []types.Peer{
		podsByCluster(labels.Exists),
		podsByCluster(labels.NotIn, "default"),
		podsByCluster(labels.NotIn, "other"),
		podsByCluster(labels.In, "default", "other"),
	}

	rapid.Check(t, func(t *rapid.T) {
		policies := genWidePolicies(t)
		for _, p := range policies {
			for i := range p.Rules {
				if n := rapid.IntRange(0, 8).Draw(t, "clusters"); n < len(wide) {
					p.Rules[i].Peers = wide[n : n+1]
				}
			}
		}

		subject := oracle.Pod{Labels: podLabels("x", "a"), Addrs: []netip.Addr{addr("10.0.0.1")}}
		c := newCluster(&oracle.World{Pods: []oracle.Pod{subject, {Labels: podLabels("z", "z"), Addrs: []netip.Addr{unknown}}}}, policies, genMode(t))
		_, where := c.locate(unknown)
		px := newProxy()
		sp := policy.Resolve(policy.Subject{Labels: subject.Labels, Cluster: "default"}, c.policies, c.mode, c.numberOf).
			DenyUnknownPods(c.numberOf).DenyUnknownPeerPods(c.numberOf).WithSets(px.number)
		state := fromScratch(t, sp, c.index)

		for _, p := range probes {
			var candidates []oracle.Pod
			for _, pod := range possiblePods(p) {
				for _, name := range []string{"other", "third"} {
					candidates = append(candidates, oracle.Pod{Labels: inCluster(pod.Labels, name), NamedPorts: pod.NamedPorts})
				}
			}
			w := &oracle.World{Pods: []oracle.Pod{subject}, Unknown: map[netip.Addr][]oracle.Pod{unknown: candidates}}
			judge := func(from, to netip.Addr) oracle.Verdict {
				return oracle.Judge(w, c.policies, c.mode, oracle.Connection{Src: from, Dst: to, Proto: p.proto, Port: p.port})
			}

			for dir, want := range []oracle.Judgement{
				types.Ingress: judge(unknown, subject.Addrs[0]).Ingress,
				types.Egress:  judge(subject.Addrs[0], unknown).Egress,
			} {
				dir := types.Direction(dir)
				got := state.Decide(dir, identity.ReservedUnknownPeerPod, where, p.proto, p.port)
				about := []any{"%s on %v by %s; the oracle: %+v", dir, p, c.rules[got.Rule-1], want}
				switch {
				case want.Verdict == types.Deny:
					require.Equal(t, []string{"deny"}, px.outcome(got.Verdict, got.L7), about...)
				case want.Proxy != nil:
					require.True(t, got.Verdict == types.Deny || got.L7[0] != 0, about...)
				case want.Ref.Compare(types.RuleRef{}) != 0 && !slices.ContainsFunc(sp.Direction(dir).Rules, needsCaution):
					require.Equal(t, types.Allow, got.Verdict, about...)
				}
			}
		}
	})
}

func translated(t *testing.T, text string) (*k8s.Object, k8s.Translation) {
	t.Helper()
	objects, err := k8s.Decode([]byte(text), "p.yaml")
	require.NoError(t, err)
	tr, err := k8s.Translate(objects[0], k8s.Options{ClusterName: "east"})
	require.NoError(t, err)
	return &objects[0], tr
}

// admitted returns who reaches shop/api@east, by the map state. The oracle must agree.
func admitted(t *testing.T, policies []*types.Policy) (names []string) {
	t.Helper()
	pod := func(app, cluster string) labels.LabelArray {
		return labels.PodLabels(labels.Pod{Namespace: "shop", Cluster: cluster, Labels: map[string]string{"app": app}})
	}
	server := oracle.Pod{Labels: pod("api", "east"), Addrs: []netip.Addr{addr("10.1.0.2")}}
	clients := []struct {
		name   string
		id     identity.NumericIdentity
		labels []labels.LabelArray // of all who may be there
	}{
		{"web", 1000, []labels.LabelArray{pod("web", "east")}},
		{"web@west", 1001, []labels.LabelArray{pod("web", "west")}},
		{"job@west", 1002, []labels.LabelArray{pod("job", "west")}},
		{"web@north", 1003, []labels.LabelArray{pod("web", "north")}},
		{"unknown", identity.ReservedUnknownPeerPod, []labels.LabelArray{pod("web", "west"), pod("job", "north")}},
		{"node@west", identity.ReservedWorldIPv4, nil},
	}

	ids := identity.ReservedIdentities()
	for _, c := range clients[:4] {
		ids[c.id] = c.labels[0]
	}
	number := func(types.RuleRef) types.RuleID { return 1 }
	state, err := policy.Resolve(policy.Subject{Labels: server.Labels, Cluster: "east"}, policies, types.ModeDefault, number).
		DenyUnknownPods(number).DenyUnknownPeerPods(number).MapState(policy.NewIndex(ids))
	require.NoError(t, err)

	from := addr("10.2.0.2")
	for _, c := range clients {
		w := &oracle.World{Pods: []oracle.Pod{server}, Unknown: map[netip.Addr][]oracle.Pod{}}
		for _, a := range c.labels {
			w.Unknown[from] = append(w.Unknown[from], oracle.Pod{Labels: a})
		}
		want := oracle.Judge(w, policies, types.ModeDefault, oracle.Connection{Src: from, Dst: server.Addrs[0], Proto: wtypes.ProtoTCP, Port: 80})
		got := state.Decide(types.Ingress, c.id, 0, wtypes.ProtoTCP, 80).Verdict
		assert.Equal(t, want.Ingress.Verdict, got, c.name)
		if got == types.Allow {
			names = append(names, c.name)
		}
	}
	return names
}

const (
	meshCNP   = "{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: p, namespace: shop}, spec: {endpointSelector: {}, %s}}"
	meshNP    = "{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: p, namespace: shop}, spec: {podSelector: {}, ingress: [{from: [%s]}]}}"
	meshAdmin = "{apiVersion: policy.networking.k8s.io/v1alpha1, kind: AdminNetworkPolicy, metadata: {name: p}, spec: {priority: 1, subject: {namespaces: {}}, ingress: [%s]}}"
)

func TestARuleSelectsThePodsOfAPeerOnlyIfItSaysSo(t *testing.T) {
	for _, c := range []struct {
		kind, rule string
		want       []string
	}{
		{meshCNP, "ingress: [{fromEndpoints: [{matchLabels: {app: web}}]}]", []string{"web"}},
		{meshCNP, "ingress: [{fromEndpoints: [{}]}]", []string{"web"}},
		{meshCNP, "ingress: [{fromEntities: [cluster]}]", []string{"web"}},
		{meshCNP, "ingress: [{fromEntities: [world]}]", []string{"node@west"}},
		{meshCNP, "ingress: [{fromEntities: [cluster-mesh]}]", []string{"web", "web@west", "job@west", "web@north", "unknown"}},
		{meshCNP, "ingress: [{fromEntities: [all]}], ingressDeny: [{fromEntities: [cluster-mesh]}]", []string{"node@west"}},
		{meshCNP, "ingress: [{fromEndpoints: [{matchLabels: {app: web, io.cilium.k8s.policy.cluster: west}}]}]", []string{"web@west"}},
		{meshCNP, "ingress: [{fromEndpoints: [{matchLabels: {app: web}, matchExpressions: [{key: io.cilium.k8s.policy.cluster, operator: Exists}]}]}]",
			[]string{"web", "web@west", "web@north"}},
		{meshCNP, "ingress: [{fromEntities: [cluster-mesh]}], ingressDeny: [{fromEndpoints: [{matchLabels: {io.cilium.k8s.policy.cluster: north}}]}]",
			[]string{"web", "web@west", "job@west"}},
		{meshNP, "{namespaceSelector: {}}", []string{"web"}},
		{meshNP, "{podSelector: {matchLabels: {io.cilium.k8s.policy.cluster: west}}}", []string{"web@west", "job@west"}},
		{meshAdmin, "{action: Deny, from: [{namespaces: {}}]}", []string{"web@west", "job@west", "web@north", "unknown", "node@west"}},
	} {
		t.Run(c.rule, func(t *testing.T) {
			_, tr := translated(t, fmt.Sprintf(c.kind, c.rule))
			assert.Equal(t, c.want, admitted(t, tr.Policies))
		})
	}
}

func TestASelectorForPeersWithALabelThatIdentitiesLeaveOutOpensNothing(t *testing.T) {
	const (
		anyCluster = "{key: io.cilium.k8s.policy.cluster, operator: Exists}"
		notFirst   = "{key: statefulset.kubernetes.io/pod-name, operator: NotIn, values: [web-0]}"
		firstWest  = "{matchLabels: {app: web, statefulset.kubernetes.io/pod-name: web-0, io.cilium.k8s.policy.cluster: west}}"
	)
	allButWeb := []string{"web", "job@west", "web@north", "node@west"}
	for _, c := range []struct {
		kind, rule, note string
		want             []string
	}{
		{meshCNP, "ingress: [{fromEndpoints: [{matchExpressions: [" + notFirst + "]}]}]", "", []string{"web"}},
		{meshCNP, "ingress: [{fromEndpoints: [{matchExpressions: [" + anyCluster + "," + notFirst + "]}]}]", "allows none of them", []string{"web"}},
		{meshCNP, "ingress: [{fromEntities: [all]}], ingressDeny: [{fromEndpoints: [" + firstWest + "]}]", "spec.ingressDeny[0]", allButWeb},
		{meshAdmin, "{action: Pass, from: [{pods: {namespaceSelector: {}, podSelector: " + firstWest + "}}]}", "the setting labels", allButWeb},
	} {
		t.Run(c.rule, func(t *testing.T) {
			object, tr := translated(t, fmt.Sprintf(c.kind, c.rule))
			tr.RefuseHiddenPeerLabels(object, "east", labels.DefaultFilter())
			assert.Equal(t, c.want, admitted(t, tr.Policies))
			if c.note == "" {
				assert.Empty(t, tr.Missing)
				return
			}
			require.Len(t, tr.Missing, 1)
			assert.ErrorContains(t, tr.Missing[0], c.note)

			filter, err := labels.ParseFilter([]string{"app", `statefulset\.kubernetes\.io/pod-name`})
			require.NoError(t, err)
			object, tr = translated(t, fmt.Sprintf(c.kind, c.rule))
			tr.RefuseHiddenPeerLabels(object, "east", filter)
			assert.Empty(t, tr.Missing, "with the label in the setting")
		})
	}
}

func TestAPolicyThatNamesNoOtherClusterHasNoLineForItsUnknownPods(t *testing.T) {
	_, tr := translated(t, fmt.Sprintf(meshCNP, "ingress: [{fromEntities: [cluster]}], egressDeny: [{toEndpoints: [{matchLabels: {app: web}}]}]"))
	subject := policy.Subject{Labels: labels.PodLabels(labels.Pod{Namespace: "shop", Cluster: "east"}), Cluster: "east"}
	number := func(types.RuleRef) types.RuleID { return 1 }
	alone := policy.Resolve(subject, tr.Policies, types.ModeDefault, number).DenyUnknownPods(number)

	index := policy.NewIndex(identity.ReservedIdentities())
	want, err := alone.MapState(index)
	require.NoError(t, err)
	got, err := alone.DenyUnknownPeerPods(number).MapState(index)
	require.NoError(t, err)
	assert.Equal(t, want, got)
}

func TestAnIsolatedNodeKeepsTheTunnelAndTheProbesOfPeersOpen(t *testing.T) {
	_, tr := translated(t, "{apiVersion: cilium.io/v2, kind: CiliumClusterwideNetworkPolicy, metadata: {name: p}, spec: {nodeSelector: {}, ingress: [{}], egress: [{}]}}")
	ranges := policy.PeerRanges{Nodes: []netip.Prefix{prefix("198.51.100.0/24")}, Pods: []netip.Prefix{prefix("10.2.0.0/16")}}
	own, node, pod, stranger := addr("192.0.2.1"), addr("198.51.100.7"), addr("10.2.0.2"), addr("203.0.113.1")
	subject := types.NodeLabels(nil)
	w := &oracle.World{
		Pods:  []oracle.Pod{{Labels: inCluster(podLabels("x", "a"), "west"), Addrs: []netip.Addr{pod}}},
		Nodes: []oracle.Node{{Local: true, Addrs: []netip.Addr{own}, Subject: subject, TunnelPort: 8472, PeerNodes: ranges.Nodes, PeerPods: ranges.Pods}},
	}
	c := newCluster(w, []*types.Policy{ranges.Policy()}, types.ModeDefault)
	state, err := policy.Resolve(policy.Subject{Labels: subject, TunnelPort: 8472, Peers: ranges}, tr.Policies, c.mode, c.numberOf).MapState(c.index)
	require.NoError(t, err)

	var open []string
	for _, peer := range []netip.Addr{node, pod, stranger, addr("10.2.0.1")} {
		id, where := c.locate(peer)
		for _, proto := range []wtypes.Proto{wtypes.ProtoTCP, wtypes.ProtoUDP} {
			for _, port := range []uint16{22, 4240, 8472} {
				for dir, want := range []oracle.Judgement{
					types.Ingress: oracle.Judge(w, tr.Policies, c.mode, oracle.Connection{Src: peer, Dst: own, Proto: proto, Port: port}).Ingress,
					types.Egress:  oracle.Judge(w, tr.Policies, c.mode, oracle.Connection{Src: own, Dst: peer, Proto: proto, Port: port}).Egress,
				} {
					flow := fmt.Sprintf("%s %s %d/%s", types.Direction(dir), peer, port, proto)
					require.Equal(t, want.Verdict, state.Decide(types.Direction(dir), id, where, proto, port).Verdict, flow)
					if want.Verdict == types.Allow {
						open = append(open, flow)
					}
				}
			}
		}
	}
	assert.ElementsMatch(t, []string{
		"ingress 198.51.100.7 8472/UDP", "egress 198.51.100.7 8472/UDP", "ingress 198.51.100.7 4240/TCP", "egress 10.2.0.2 4240/TCP",
		"ingress 10.2.0.1 4240/TCP", "egress 10.2.0.1 4240/TCP", // the gateway address of the peer's node
	}, open)
}
