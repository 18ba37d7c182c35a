package wait

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestSleepEndsWithItsTimeOrItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 90*time.Second)
		defer cancel()
		begun := time.Now()
		require.True(t, Sleep(ctx, time.Minute))
		require.Equal(t, time.Minute, time.Since(begun))
		require.False(t, Sleep(ctx, time.Minute))
		require.Equal(t, 90*time.Second, time.Since(begun))
	})
}

func TestSignalsForABusyReceiverCountAsOne(t *testing.T) {
	c := make(chan struct{}, 1)
	Signal(c)
	Signal(c)
	require.Len(t, c, 1)
}

func TestBeatsCoincideWheneverTheyStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow := Beat(3 * time.Second)
		time.Sleep(2900 * time.Millisecond)
		require.Equal(t, <-Beat(200*time.Millisecond), <-slow)
		begun := time.Now()
		require.Equal(t, time.Second, (<-Beat(time.Second)).Sub(begun), "a beat is not given twice")
	})
}

func TestPausesDoubleUpToTheLimitUntilAReset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pauses := Backoff{First: time.Second, Limit: 5 * time.Second}
		for _, seconds := range []time.Duration{1, 2, 4, 5, 5} {
			begun := time.Now()
			require.True(t, pauses.Sleep(t.Context()))
			require.Equal(t, seconds*time.Second, time.Since(begun))
		}

		pauses.Reset()
		require.Equal(t, time.Second, pauses.Next())
	})
}
