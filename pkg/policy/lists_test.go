package policy

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/types"
	wtypes "github.com/weirnet/weir/pkg/types"
)

func TestAConnectionIsNotComparedWithEachOfManyPeers(t *testing.T) {
	const teams = 40
	x := crowd(10*(teams+1), types.NamedPorts{{Name: "metrics", Proto: wtypes.ProtoTCP}: 9090})
	const ofLastTeam, ofNoPeer = identity.NumericIdentity(1000 + 10*teams - 1), identity.NumericIdentity(1000 + 10*teams)

	byNumber, byName := types.Port{Proto: wtypes.ProtoTCP, Port: 9090}, types.Port{Proto: wtypes.ProtoTCP, Name: "metrics"}
	for name, c := range map[string]struct {
		port         types.Port
		peersPerRule int
	}{
		"one rule has them all":      {byNumber, teams},
		"that rule has a named port": {byName, teams},
		"each has its own rule":      {byNumber, 1},
	} {
		t.Run(name, func(t *testing.T) {
			peers := make([]types.Peer, teams)
			for i := range peers {
				peers[i].Labels = new(labels.Equals(labels.New(labels.SourceK8s, "team", fmt.Sprint(i))))
			}
			var rules []types.Rule
			for own := range slices.Chunk(peers, c.peersPerRule) {
				rules = append(rules, types.Rule{Direction: types.Egress, Verdict: types.Allow, Peers: own, Ports: []types.Port{c.port}})
			}
			policies := []*types.Policy{{IsolatesEgress: true, Rules: rules}}

			plain := Resolve(Subject{}, policies, types.ModeDefault, func(types.RuleRef) types.RuleID { return 1 })
			indexed := plain.WithLists(LongLists(policies))
			if len(rules) > 1 {
				indexed = plain.WithRuleIndex()
			}
			verdict := func(sp *SelectorPolicy, id identity.NumericIdentity) types.Verdict {
				return sp.Matching(nil, x, types.Egress, id, 0, wtypes.ProtoTCP, 9090)[0].Entry.Verdict
			}
			assert.Equal(t, types.Allow, verdict(indexed, ofLastTeam))

			// From now on, any peer that is tried matches.
			for i := range peers {
				*peers[i].Labels = labels.Equals(labels.New(labels.SourceK8s, "app", "a"))
			}
			require.Equal(t, types.Allow, verdict(plain, ofNoPeer))
			assert.Equal(t, types.Deny, verdict(indexed, ofNoPeer), "the index has no candidate, so no peer is tried")
		})
	}
}
