package monitor

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestAPauseBetweenTheClocksShiftsNoEvent(t *testing.T) {
	booted := time.Date(2026, 5, 1, 0, 0, 0, 0, time.UTC)

	for pausedAt := range 6 {
		elapsed, readings := time.Hour, 0
		uptime := func() time.Duration {
			if readings == pausedAt {
				elapsed += 20 * time.Millisecond
			}
			readings++
			return elapsed
		}
		now := func() time.Time { return booted.Add(uptime()) }

		require.Equal(t, booted, timeOfBoot(uptime, now), "a pause before reading %d", pausedAt)
	}
}
