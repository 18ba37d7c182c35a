package cache

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
)

type fixedStore identity.IdentityMap

func (s fixedStore) SetOf(id identity.NumericIdentity) labels.LabelArray { return s[id] }

func (s fixedStore) NumberOf(a labels.LabelArray) identity.NumericIdentity {
	for id, set := range s {
		if set.Equal(a) {
			return id
		}
	}
	return 0
}

func TestTwoSetsExchangeTheirNumbersByWayOfProvisionalOnes(t *testing.T) {
	now := time.Now()
	cfg := Config{Dir: t.TempDir(), Now: func() time.Time { return now }}
	c := open(t, cfg)
	defer c.Close()
	has := map[string]identity.NumericIdentity{"a": take(t, c, app("a")), "b": take(t, c, app("b"))}
	c.Share(fixedStore{256: app("b"), 257: app("a"), 300: app("c")})
	require.EqualValues(t, 300, take(t, c, app("c")))
	require.True(t, give(t, c, 300))
	require.EqualValues(t, 300, take(t, c, app("c")), "a number does not rest for its own set")
	require.GreaterOrEqual(t, take(t, c, app("unknown")), minProvisional)
	round := func() (moved int) {
		moves, err := c.Prepare(ctx)
		require.NoError(t, err)
		require.Equal(t, has["a"], c.NumberOf(app("a")), "nobody gets a prepared number")
		require.NoError(t, c.Switch(ctx, moves))
		require.Equal(t, moves, c.Former())
		for name, id := range has {
			require.True(t, c.Retain(id))
			has[name] = take(t, c, app(name))
			require.Equal(t, has[name], open(t, cfg).NumberOf(app(name)), "after a kill")
			require.Equal(t, app(name), c.LabelsOf(id), "the former number keeps its meaning")
			c.Release(id, id)
		}
		require.NoError(t, c.Release(moves.Numbers()...)(ctx))
		require.Empty(t, c.Former())
		return len(moves)
	}
	require.Equal(t, 2, round())
	require.GreaterOrEqual(t, min(has["a"], has["b"]), minProvisional)
	require.Zero(t, round(), "the numbers rest")
	require.Equal(t, 2, c.Disagreement())
	now = now.Add(DefaultRest)
	require.Equal(t, 2, round())
	require.Equal(t, map[string]identity.NumericIdentity{"a": 257, "b": 256}, has)
	require.Zero(t, c.Disagreement())
}

func TestANumberThatTheStoreLacksBecomesProvisional(t *testing.T) {
	c := open(t, Config{})
	defer c.Close()
	own := take(t, c, app("a"))
	c.Share(fixedStore{})
	moves, err := c.Prepare(ctx)
	require.NoError(t, err)
	require.Equal(t, Moves{own: minProvisional}, moves)
}

func TestASharedNumberWaitsWhileTheKernelHasItWithoutLabels(t *testing.T) {
	c := open(t, Config{Busy: []identity.NumericIdentity{300}})
	defer c.Close()
	c.Share(fixedStore{300: app("a")})
	first := take(t, c, app("a"))
	for _, step := range []struct {
		inKernel []identity.NumericIdentity
		want     Moves
	}{{[]identity.NumericIdentity{300}, Moves{}}, {nil, Moves{first: 300}}} {
		c.NarrowBusy(step.inKernel)
		moves, err := c.Prepare(ctx)
		require.NoError(t, err)
		require.Equal(t, step.want, moves)
	}
}

// afterFree calls a function when numbers have been freed.
type afterFree struct {
	*numbers
	then func()
}

func (b afterFree) Free(ctx context.Context, ids []identity.NumericIdentity) error {
	defer b.then()
	return b.numbers.Free(ctx, ids)
}

func TestANumberThatIsPreparedWhileItsFormerEntryLeavesStays(t *testing.T) {
	c := open(t, Config{})
	defer c.Close()
	own := take(t, c, app("a"))
	c.Share(fixedStore{300: app("a")})
	var again Moves
	c.backend = afterFree{c.numbers, sync.OnceFunc(func() { again, _ = c.Prepare(ctx) })}
	first, err := c.Prepare(ctx)
	require.NoError(t, err)
	require.NoError(t, c.Release(first.Numbers()...)(ctx))
	require.Equal(t, Moves{own: 300}, again)
	require.NoError(t, c.Switch(ctx, again))
	require.EqualValues(t, 300, take(t, c, app("a")))
}
