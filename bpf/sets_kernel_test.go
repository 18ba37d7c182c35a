package bpf_test

import (
	"math/rand/v2"
	"net/netip"

	"github.com/stretchr/testify/require"

	agent "github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/flow/drop"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/types"
	wtypes "github.com/weirnet/weir/pkg/types"
)

// findsTheResolversSets compares the programs with MapState.Decide, which the tests of
// pkg/policy compare with the oracle.
func findsTheResolversSets(s *proxied) {
	who, where := labels.New(labels.SourceK8s, "app", "b"), netip.PrefixFrom(s.B, s.B.BitLen())
	index := policy.NewIndex(identity.IdentityMap{2002: {who}, 77: {labels.CIDRLabel(where)}})
	peers := [][]types.Peer{nil, {{Labels: new(labels.Equals(who))}}, {{CIDR: &types.CIDRPeer{Prefix: where, Pods: true}}}}
	dice, joined := rand.New(rand.NewPCG(1, 2)), 0
	for range 40 {
		p := &types.Policy{IsolatesEgress: true}
		for i := range 4 {
			r := types.Rule{Ref: types.RuleRef{Index: i}, Direction: types.Egress, Verdict: types.Allow, Peers: peers[dice.IntN(3)], Priority: uint16(dice.IntN(5) / 4),
				Ports: []types.Port{{Proto: wtypes.ProtoTCP, Port: 8080, End: 8080 + uint16(dice.IntN(4))}}}
			if kind := dice.IntN(16); kind == 0 {
				r.Verdict = types.Deny
			} else if kind < 11 {
				r.L7 = &types.L7{Parser: types.ParserHTTP}
			}
			p.Rules = append(p.Rules, r)
		}
		var sets types.L7SetID
		state, err := policy.Resolve(policy.Subject{}, []*types.Policy{p}, types.ModeDefault, func(types.RuleRef) types.RuleID { return 1 }).
			WithSets(func(types.L7Set) types.L7SetID { sets++; return sets }).MapState(index)
		require.NoError(s.t, err)
		var lines []line
		for _, l := range agent.KernelLines(state) {
			k, e := l.Key(), l.Entry()
			lines = append(lines, line{k.Identity, k.Direction, k.Protocol, k.Port, k.PortBits, e.Order, e.Rule, e.Deny || e.L7 != 0, e.L7})
		}
		s.forget()
		s.policy(s.a, true, lines...)
		switch want := state.Decide(types.Egress, 2002, 77, wtypes.ProtoTCP, 8080); {
		case want.Verdict == types.Deny:
			require.Equal(s.t, drop.PolicyDeny, s.send(s.ask("S")).dropped())
		case want.L7[0] == 0:
			s.direct(s.ask("S"))
		default:
			if want.L7[1] == want.L7[0] { // the programs name a set once
				want.L7[1] = 0
			}
			s.toProxy(s.ask("S"))
			require.Equal(s.t, [2]uint16{uint16(want.L7[0]), uint16(want.L7[1])}, s.row(s.A, s.B).Egress.Sets, "%v", state)
			joined += min(1, int(want.L7[1]))
		}
	}
	require.Greater(s.t, joined, 5)
}
