package repository

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/policy/types"
)

func TestAPolicyIsInForceOnlyUntilItsDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		inner, err := New(Config{})
		require.NoError(t, err)
		r := &Expiring{Repository: inner, Warnings: health.New()}

		put := func(left time.Duration) {
			_, err := r.ReplaceByResource("opening", []*types.Policy{{Expires: time.Now().Add(left)}})
			require.NoError(t, err)
		}
		isInForce := func() bool {
			_, policies := r.Policies()
			require.Len(t, r.Warnings.List(), len(policies))
			return len(policies) > 0
		}

		put(-time.Second)
		assert.False(t, isInForce(), "its time is over")
		put(24 * time.Hour)
		assert.False(t, isInForce(), "nobody learns for a day")

		put(time.Minute)
		put(10 * time.Minute)
		time.Sleep(9 * time.Minute)
		assert.True(t, isInForce(), "the deadline of a former session does not count")

		time.Sleep(2 * time.Minute)
		assert.False(t, isInForce())
	})
}
