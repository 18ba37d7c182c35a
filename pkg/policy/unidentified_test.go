package policy_test

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/oracle"
	"github.com/weirnet/weir/pkg/policy/types"
	wtypes "github.com/weirnet/weir/pkg/types"
)

func podsOf(cluster string) types.Peer {
	s := labels.Equals(labels.New(labels.SourceK8s, labels.KeyCluster, cluster))
	return types.Peer{Labels: new(s.With(labels.Requirement{Source: labels.SourceK8s, Key: labels.KeyPodNamespace, Operator: labels.Exists}))}
}

// possiblePods has a pod for each way in which the generated rules can tell pods apart on a port.
func possiblePods(p probe) (out []oracle.Pod) {
	named := types.NamedPorts{{Name: "http", Proto: p.proto}: p.port, {Name: "dns", Proto: p.proto}: p.port, {Name: "none", Proto: p.proto}: p.port}
	for _, ns := range []string{"x", "y", "z"} {
		for _, a := range []labels.LabelArray{podLabels(ns, "a"), podLabels(ns, "b"), labels.PodLabels(labels.Pod{Namespace: ns, Cluster: "default"})} {
			out = append(out, oracle.Pod{Labels: a}, oracle.Pod{Labels: a, NamedPorts: named})
		}
	}
	return out
}

func genWidePolicies(t *rapid.T) []*types.Policy {
	policies := genPolicies(t)
	if rapid.Bool().Draw(t, "with L7") {
		policies = append(policies, genL7Policy(t))
	}
	wide := []types.Peer{podsOf("default"), podsOf("other"), {CIDR: &types.CIDRPeer{Prefix: prefix("0.0.0.0/0")}}}
	for _, p := range policies {
		p.Subject = labels.Selector{}
		for i := range p.Rules {
			if n := rapid.IntRange(0, 8).Draw(t, "wide peer"); n < len(wide) {
				p.Rules[i].Peers = wide[n : n+1]
			}
		}
	}
	return policies
}

// needsCaution reports whether a rule may deny an unidentified peer although all candidates pass.
func needsCaution(r policy.ResolvedRule) bool {
	blocks := slices.ContainsFunc(r.Peers, func(p types.Peer) bool { return p.CIDR != nil })
	return r.Verdict == types.Pass || blocks && (len(r.Peers) > 1 || slices.ContainsFunc(r.Ports, func(p types.Port) bool { return p.Name != "" }))
}

// The peer never passes where a candidate would not, and it passes where one rule admits them all.
func TestUnknownPodsAndForwardedClientsPassOnlyWhereEveryCandidateWould(t *testing.T) {
	unknown, forwarded := addr("10.0.0.3"), addr("10.0.0.0")
	var clients []netip.Addr
	for _, a := range []string{"198.51.100.7", "203.0.113.1", "203.0.113.10", "203.0.113.200", "10.9.0.1", "10.0.1.7", "10.0.0.2", "10.0.0.3"} {
		clients = append(clients, addr(a))
	}
	rapid.Check(t, func(t *rapid.T) {
		subject := oracle.Pod{Labels: podLabels("x", "a"), Addrs: []netip.Addr{addr("10.0.0.1")}}
		c := newCluster(&oracle.World{Pods: []oracle.Pod{subject, {Labels: podLabels("z", "z"), Addrs: []netip.Addr{unknown}}}}, genWidePolicies(t), genMode(t))
		_, where := c.locate(unknown)
		px := newProxy()
		sp := policy.Resolve(policy.Subject{Labels: subject.Labels, Cluster: "default"}, c.policies, c.mode, c.numberOf).
			DenyUnknownPods(c.numberOf).WithForwardedClients().WithSets(px.number)
		state := fromScratch(t, sp, c.index)
		require.Equal(t, state, sp.Update(state, c.index, map[identity.NumericIdentity]bool{c.number(subject.Labels): true}))
		for _, p := range probes {
			w := &oracle.World{Pods: []oracle.Pod{subject}, Unknown: map[netip.Addr][]oracle.Pod{unknown: possiblePods(p)}, Forwarded: map[netip.Addr][]netip.Addr{forwarded: clients}}
			check := func(dir types.Direction, id, where identity.NumericIdentity, want oracle.Judgement) {
				got := state.Decide(dir, id, where, p.proto, p.port)
				about := []any{"%s of %s on %v by %s; the oracle: %+v", dir, id, p, c.rules[got.Rule-1], want}
				if got.L7[1] == 0 { // two sets can conflict in the proxy
					require.Equal(t, got.Verdict, sp.Matching(nil, c.index, dir, id, where, p.proto, p.port)[0].Entry.Verdict, about...)
				}
				switch {
				case want.Verdict == types.Deny:
					require.Equal(t, []string{"deny"}, px.outcome(got.Verdict, got.L7), about...)
				case want.Proxy != nil:
					require.True(t, got.Verdict == types.Deny || got.L7[0] != 0, about...)
				case want.Ref.Compare(types.RuleRef{}) != 0 && !slices.ContainsFunc(sp.Direction(dir).Rules, needsCaution):
					require.Equal(t, types.Allow, got.Verdict, about...)
				}
			}
			judge := func(from, to netip.Addr) oracle.Verdict {
				return oracle.Judge(w, c.policies, c.mode, oracle.Connection{Src: from, Dst: to, Proto: p.proto, Port: p.port})
			}
			check(types.Ingress, identity.ReservedUnknownPod, where, judge(unknown, subject.Addrs[0]).Ingress)
			check(types.Egress, identity.ReservedUnknownPod, where, judge(subject.Addrs[0], unknown).Egress)
			check(types.Ingress, identity.ReservedWorldIPv4, identity.ReservedForwardedIPv4, judge(forwarded, subject.Addrs[0]).Ingress)
		}
	})
}

func TestAPassByLabelStopsAnUnknownPodOnlyIfSomePodIsDenied(t *testing.T) {
	for _, c := range []struct{ rest, below, want types.Verdict }{
		{types.Allow, types.Allow, types.Allow}, {types.Deny, types.Allow, types.Deny}, {types.Allow, types.Deny, types.Deny},
	} {
		p := &types.Policy{Rules: []types.Rule{
			{Tier: types.TierAdmin, Verdict: types.Pass, Peers: []types.Peer{{Labels: new(inNamespace("x"))}}},
			{Tier: types.TierAdmin, Verdict: c.rest, Priority: 1},
			{Verdict: c.below},
		}}
		number := func(types.RuleRef) types.RuleID { return 1 }
		state, err := policy.Resolve(policy.Subject{}, []*types.Policy{p}, types.ModeDefault, number).DenyUnknownPods(number).MapState(policy.NewIndex(nil))
		require.NoError(t, err)
		require.Equal(t, c.want, state.Decide(types.Ingress, identity.ReservedUnknownPod, 0, wtypes.ProtoTCP, 80).Verdict, c)
	}
}
