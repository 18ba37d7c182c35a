package policy_test

import (
	"maps"
	"net/netip"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/oracle"
	"github.com/weirnet/weir/pkg/policy/types"
	wtypes "github.com/weirnet/weir/pkg/types"
)

func namesOf(policies []*types.Policy) *policy.Names {
	var n policy.Names
	for _, p := range policies {
		n.Count(p, 1)
	}
	return &n
}

func outsideLabels(p netip.Prefix, leaders map[netip.Prefix]netip.Prefix) labels.LabelArray {
	if leader, isShared := leaders[p]; isShared {
		return labels.SharedPrefixLabels(leader)
	}
	return labels.NewLabelArray(labels.CIDRLabel(p), labels.WorldLabel(p.Addr()))
}

// listedAddress is one of the 16 that generated lists have, or the next.
func listedAddress(i int) netip.Addr { return netip.AddrFrom4([4]byte{192, 0, 2, byte(i)}) }

// genPoliciesWithLists adds blocks that nest and overlap to each generated rule that names its peers.
func genPoliciesWithLists(t *rapid.T) []*types.Policy {
	block := rapid.Custom(func(t *rapid.T) types.Peer {
		a := listedAddress(rapid.IntRange(0, 15).Draw(t, "address"))
		b := types.CIDRPeer{Prefix: netip.PrefixFrom(a, 32)}
		if bits := rapid.IntRange(28, 35).Draw(t, "bits"); bits < 32 {
			b = types.CIDRPeer{Prefix: netip.PrefixFrom(a, bits).Masked(), Except: []netip.Prefix{b.Prefix}[:rapid.IntRange(0, 1).Draw(t, "excepts")]}
		}
		return types.Peer{CIDR: &b}
	})

	policies := genPolicies(t)
	for _, p := range policies {
		for i := range p.Rules {
			if r := &p.Rules[i]; r.Peers != nil {
				r.Peers = append(r.Peers, rapid.SliceOfN(block, 0, 8).Draw(t, "list")...)
			}
		}
	}
	return policies
}

// labelsInTheIPCache returns what an outside address has there while these policies are held.
func labelsInTheIPCache(a netip.Addr, held []*types.Policy) labels.LabelArray {
	names := namesOf(held)
	for bits := a.BitLen(); bits >= 0; bits-- {
		p := netip.PrefixFrom(a, bits).Masked()
		if _, isNamed := names.Prefix(p); isNamed {
			return outsideLabels(p, names.Leaders(1))
		}
	}
	return labels.NewLabelArray(labels.WorldLabel(a))
}

func TestLeadersOfOldAndNewPoliciesGiveTheOraclesVerdictsForBoth(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w, old, now := genWorld(t, false), genPoliciesWithLists(t), genPoliciesWithLists(t)
		pod := w.Pods[0]
		peer := listedAddress(rapid.IntRange(0, 16).Draw(t, "peer"))

		for _, inForce := range [][]*types.Policy{old, now} {
			for _, held := range [][]*types.Policy{inForce, slices.Concat(old, now)} {
				c := newCluster(w, inForce, types.ModeDefault)
				c.lists = namesOf(held).Lists()
				ls := labelsInTheIPCache(peer, held)
				id := c.number(ls)
				c.index, _ = c.index.Apply(policy.Events{Added: identity.IdentityMap{id: ls}})
				lines, err := c.resolve(pod).MapState(c.index)
				require.NoError(t, err)

				for _, p := range probes {
					want := oracle.Judge(w, inForce, c.mode, oracle.Connection{Src: pod.Addrs[0], Dst: peer, Proto: p.proto, Port: p.port}).Egress
					got := lines.Decide(types.Egress, id, id, p.proto, p.port)
					require.Equal(t, want.Verdict, got.Verdict, "%v", p)
					require.Equal(t, want.Ref.Key(), c.rules[got.Rule-1].Key(), "%v", p)
				}
			}
		}
	})
}

func ruleFor(blocks ...types.CIDRPeer) (r types.Rule) {
	r.Direction, r.Verdict = types.Egress, types.Allow
	for _, b := range blocks {
		r.Peers = append(r.Peers, types.Peer{CIDR: &b})
	}
	return r
}

func TestPrefixesShareOnlyFromTheThresholdAndWithinTheirFamilyAndRules(t *testing.T) {
	block := func(text string) types.CIDRPeer { return types.CIDRPeer{Prefix: prefix(text)} }
	names := namesOf([]*types.Policy{{Rules: []types.Rule{
		ruleFor(block("192.0.2.1/32"), block("192.0.2.2/32"), block("192.0.2.3/32"), block("192.0.2.4/32"), block("2001:db8::/64")),
		ruleFor(block("192.0.2.3/32")),
		ruleFor(types.CIDRPeer{Prefix: prefix("192.0.2.4/32"), Unshared: true}),
	}}})

	assert.ElementsMatch(t, []netip.Prefix{prefix("192.0.2.1/32"), prefix("192.0.2.2/32")}, slices.Collect(maps.Keys(names.Leaders(5))))
	assert.Empty(t, names.Leaders(6))
	assert.Empty(t, names.Leaders(0))
}

func TestNeitherASelectorNorARuleOfTheAgentMatchesALeader(t *testing.T) {
	const shared = identity.NumericIdentity(1 << 24)
	leader := prefix("192.0.2.1/32")
	index := policy.NewIndex(identity.IdentityMap{shared: labels.SharedPrefixLabels(leader)})
	byLabel := labels.NewSelector(labels.Requirement{Source: labels.SourceAny, Key: leader.String(), Operator: labels.Exists})

	verdict := func(r types.Rule) types.Verdict {
		policies := []*types.Policy{{IsolatesEgress: true, Rules: []types.Rule{r}}}
		subject := policy.Subject{Identity: 1000, Labels: podLabels("x", "a")}
		lines, err := policy.Resolve(subject, policies, types.ModeDefault, func(types.RuleRef) types.RuleID { return 1 }).MapState(index)
		require.NoError(t, err)
		return lines.Decide(types.Egress, shared, shared, wtypes.ProtoTCP, 80).Verdict
	}

	assert.Equal(t, types.Allow, verdict(ruleFor(types.CIDRPeer{Prefix: leader})))
	assert.Equal(t, types.Deny, verdict(ruleFor(types.CIDRPeer{Prefix: leader, Unshared: true})))
	assert.Equal(t, types.Deny, verdict(types.Rule{Direction: types.Egress, Verdict: types.Allow, Peers: []types.Peer{{Labels: &byLabel}}}))
}
