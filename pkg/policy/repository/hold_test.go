package repository

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/policy/types"
)

func TestPrefixesComeBeforeTheirPolicyAndGoAfterIt(t *testing.T) {
	deny := func(prefix string) []*types.Policy {
		return []*types.Policy{{Rules: []types.Rule{{Direction: types.Egress, Verdict: types.Deny,
			Peers: []types.Peer{{CIDR: &types.CIDRPeer{Prefix: netip.MustParsePrefix(prefix)}}}}}}}
	}
	for _, failures := range []int{0, 3} {
		synctest.Test(t, func(t *testing.T) {
			r, err := New(Config{})
			require.NoError(t, err)
			wide, narrow := deny("192.0.2.0/24"), deny("192.0.2.0/25")
			_, err = r.ReplaceByResource("p", wide)
			require.NoError(t, err)
			steps, left := make(chan string, 10), failures
			r.ObservePrefixChanges(func(put map[netip.Prefix]bool, gone []netip.Prefix) { steps <- fmt.Sprint(put, gone) })
			r.ObserveObjects(func(_, _ []*types.Policy, revision uint64) { steps <- fmt.Sprint("revision ", revision) })
			r.Follow(Progress{
				Placed: func(context.Context) error { steps <- "placed"; return nil },
				Enforced: func(_ context.Context, revision uint64) error {
					if left--; left >= 0 {
						return errors.New("a build has failed")
					}
					steps <- fmt.Sprint("enforced ", revision)
					return nil
				},
			})
			release, _ := r.Hold(append(wide, narrow...))
			require.NoError(t, r.AwaitPrefixes(t.Context(), narrow))
			_, err = r.ReplaceByResource("p", narrow)
			require.NoError(t, err)
			release()
			if failures > 0 {
				require.Len(t, steps, 4, "the old prefix stays while an endpoint has the old policy")
				time.Sleep(time.Minute)
			}
			require.Len(t, steps, 6)
			for _, want := range []string{"map[192.0.2.0/24:false] []", "map[192.0.2.0/25:false] []", "placed", "revision 3", "enforced 3", "map[] [192.0.2.0/24]"} {
				require.Equal(t, want, <-steps)
			}
		})
	}
}

func TestAChangeWaitsForItsOwnPrefixesHoweverLongTheyTake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, err := New(Config{})
		require.NoError(t, err)
		present, late := policyForBlocks("present", "192.0.2.0/24"), policyForBlocks("late", "2001:db8::/32")
		_, err = r.ReplaceByResource("present", present)
		require.NoError(t, err)
		r.ObservePrefixChanges(func(map[netip.Prefix]bool, []netip.Prefix) {})

		refusal := errors.New("the kernel has no memory")
		results := make(chan error)
		r.Follow(Progress{Placed: func(context.Context) error { return <-results }})
		await := func(ps []*types.Policy) error {
			ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
			defer cancel()
			return r.AwaitPrefixes(ctx, ps)
		}

		r.Hold(append(late, present...))
		require.ErrorIs(t, await(late), ErrNotPlaced)
		require.NoError(t, await(present))

		results <- refusal
		require.ErrorIs(t, await(late), refusal)

		results <- nil
		require.NoError(t, await(late))
	})
}
