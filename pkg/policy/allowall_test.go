package policy_test

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/allowall"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/policy/oracle"
	"github.com/weirnet/weir/pkg/policy/types"
	wtypes "github.com/weirnet/weir/pkg/types"
)

// shippedSwitch translates the file after some replacements, and more documents behind it.
func shippedSwitch(t *testing.T, more string, replacements ...string) []*types.Policy {
	text, err := os.ReadFile("../../install/allow-all.yaml")
	require.NoError(t, err)
	objects, err := k8s.Decode([]byte(strings.NewReplacer(replacements...).Replace(string(text))+more), "allow-all.yaml")
	require.NoError(t, err)
	policies, err := k8s.TranslateAll(objects, k8s.Options{})
	require.NoError(t, err)
	return policies
}

func TestTheSwitchDecidesOnlyWhatLacksARule(t *testing.T) {
	allowAll := shippedSwitch(t, "")
	rapid.Check(t, func(t *rapid.T) {
		without := genPolicies(t)
		c := newCluster(genWorld(t, false), slices.Concat(without, allowAll), genMode(t))
		for _, subject := range c.world.Pods {
			if !allowAll[0].Selects(subject.Labels) { // it has no labels yet
				continue
			}
			state, err := c.resolve(subject).MapState(c.index)
			require.NoError(t, err)

			for _, peer := range c.addrs() {
				if slices.Contains(subject.Addrs, peer) {
					continue
				}
				own := subject.Addrs[0]
				if peer.Is6() {
					own = subject.Addrs[1]
				}

				id, where := c.locate(peer)
				for _, p := range probes {
					in := oracle.Judge(c.world, without, c.mode, oracle.Connection{Src: peer, Dst: own, Proto: p.proto, Port: p.port})
					check(t, c, subject, peer, p, types.Ingress, state.Decide(types.Ingress, id, where, p.proto, p.port), switched(in.Ingress, without, allowAll[0].Rules[0]))

					out := oracle.Judge(c.world, without, c.mode, oracle.Connection{Src: own, Dst: peer, Proto: p.proto, Port: p.port})
					check(t, c, subject, peer, p, types.Egress, state.Decide(types.Egress, id, where, p.proto, p.port), switched(out.Egress, without, allowAll[0].Rules[1]))
				}
			}
		}
	})
}

// switched returns what a rule of the switch makes of a judgement by some policies.
func switched(j oracle.Judgement, policies []*types.Policy, allowAll types.Rule) oracle.Judgement {
	decidesAboveBaseline := func(r types.Rule) bool { return r.Ref.Key() == j.Ref.Key() && r.Tier != types.TierBaseline }
	byRule := slices.ContainsFunc(policies, func(p *types.Policy) bool { return slices.ContainsFunc(p.Rules, decidesAboveBaseline) })
	if j.Verdict == types.Allow || byRule {
		return j
	}
	return oracle.Judgement{Verdict: types.Allow, Ref: allowAll.Ref}
}

func TestTheSwitchBesideUnusualPolicies(t *testing.T) {
	const (
		isolated = "ingress: [{}]"
		port80   = `toPorts: [{ports: [{port: "80", protocol: TCP}]`
		conflict = "ingress: [{" + port80 + ", rules: {http: [{}]}}]}, {" + port80 + ", serverNames: [a.example]}]}]"
	)

	for name, c := range map[string]struct {
		rules        string
		replacements []string // in the switch
		want         types.Verdict
	}{
		"it overrides a conflict of parsers": {rules: conflict, want: types.Allow},
		"a deny rule beats it in a conflict": {rules: conflict + ", ingressDeny: [{fromEntities: [all]}]", want: types.Deny},
		"a narrowed copy opens only what it says": {
			rules:        isolated,
			replacements: []string{"fromEntities: [all]", "fromEntities: [host]"},
			want:         types.Deny,
		},
	} {
		t.Run(name, func(t *testing.T) {
			other := "---\n{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: a, namespace: a}, spec: {endpointSelector: {}, " + c.rules + "}}"
			cluster := newCluster(&oracle.World{}, shippedSwitch(t, other, c.replacements...), types.ModeDefault)
			sp := policy.Resolve(policy.Subject{Labels: podLabels("a", "web")}, cluster.policies, types.ModeDefault, cluster.numberOf)
			state, err := sp.WithSets(func(types.L7Set) types.L7SetID { return 7 }).MapState(cluster.index)
			require.NoError(t, err)

			id, where := cluster.locate(addr("203.0.113.1"))
			decision := state.Decide(types.Ingress, id, where, wtypes.ProtoTCP, 80)
			explained := sp.Matching(nil, cluster.index, types.Ingress, id, where, wtypes.ProtoTCP, 80)[0]
			require.Equal(t, c.want, decision.Verdict)
			require.Equal(t, decision.Rule, explained.Entry.Rule)
			require.Equal(t, c.want == types.Allow, allowall.IsRuleText(explained.Ref.String()))
		})
	}
}

func TestTheSwitchSelectsNoNodeAndIsolatesNothing(t *testing.T) {
	for _, p := range shippedSwitch(t, "") {
		require.False(t, p.Nodes || p.IsolatesIngress || p.IsolatesEgress)
	}
}
