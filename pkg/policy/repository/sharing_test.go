package repository

import (
	"context"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/policy/types"
)

func policyForBlocks(name string, blocks ...string) []*types.Policy {
	rule := types.Rule{Direction: types.Egress, Ref: types.RuleRef{Resource: types.Resource{Name: name}}}
	for _, b := range blocks {
		rule.Peers = append(rule.Peers, types.Peer{CIDR: &types.CIDRPeer{Prefix: netip.MustParsePrefix(b)}})
	}
	return []*types.Policy{{Resource: rule.Ref.Resource, Rules: []types.Rule{rule}}}
}

func TestARuleForALeaderWaitsUntilItsClassHasSplit(t *testing.T) {
	r, err := New(Config{})
	require.NoError(t, err)
	_, err = r.ReplaceByResource("list", policyForBlocks("list", "192.0.2.1/32", "192.0.2.2/32"))
	require.NoError(t, err)

	sharing := 0
	r.ObserveSharing(1, func(_ map[netip.Prefix]bool, _ []netip.Prefix, leaders map[netip.Prefix]netip.Prefix) bool {
		haveMoved := sharing != len(leaders)
		sharing = len(leaders)
		return haveMoved
	})
	require.Equal(t, 2, sharing)

	placed := make(chan error)
	r.Follow(Progress{Placed: func(context.Context) error { return <-placed }})
	one := policyForBlocks("one", "192.0.2.1/32")
	ended, cancel := context.WithCancel(t.Context())
	cancel()

	for range 2 { // the second attempt adds nothing new, and must wait all the same
		r.Hold(one)
		require.ErrorIs(t, r.AwaitPrefixes(ended, one), ErrNotPlaced)
		assert.Zero(t, sharing)
	}

	close(placed)
	assert.NoError(t, r.AwaitPrefixes(t.Context(), one))
}

func TestSeveralPoliciesChangeInOneRevision(t *testing.T) {
	r, err := New(Config{})
	require.NoError(t, err)
	before, err := r.ReplaceByResource("gone", policyForBlocks("gone", "192.0.2.1/32"))
	require.NoError(t, err)

	after, err := r.ReplaceAll(map[string][]*types.Policy{"gone": nil, "a": policyForBlocks("a", "192.0.2.2/32"), "b": policyForBlocks("b", "192.0.2.3/32")})
	require.NoError(t, err)
	assert.Equal(t, before+1, after)

	var names []string
	_, policies := r.Policies()
	for _, p := range policies {
		names = append(names, p.Resource.Name)
	}
	assert.ElementsMatch(t, []string{"a", "b"}, names)
}
