package regenerator

import (
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/types"
)

func TestOnlyBuildsOfTheSameStateShareItsLinesAndOnlyForAMoment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, state := &Regenerator{}, policy.MapState{}
		for id := range identity.NumericIdentity(largeState) {
			state[types.Key{Identity: id}] = types.Entry{}
		}
		other := maps.Clone(state)
		other[types.Key{}] = types.Entry{L7: 1}
		first := r.derive(state).lines()
		require.Same(t, &first[0], &r.derive(state).lines()[0])
		require.Zero(t, r.derive(state).sets())
		require.Equal(t, []types.L7SetID{1}, r.derive(other).sets())
		require.ElementsMatch(t, endpoint.KernelLines(other), r.derive(other).lines())
		time.Sleep(2 * derivedFor)
		for range r.recent.Range {
			t.Error("a state is still kept")
		}
	})
}
