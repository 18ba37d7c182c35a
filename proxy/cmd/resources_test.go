package cmd

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestThreadsGrowAtOnceAndShrinkSlowly(t *testing.T) {
	running := threads{count: 1, most: 6}
	for _, step := range []struct {
		cpus        float64
		ticks, want int
	}{{0.5, 50, 1}, {1, 1, 2}, {1, 50, 2}, {6, 5, 6}, {0, 9, 6}, {0, 1, 3}, {0, 100, 1}} {
		for range step.ticks {
			running.observe(step.cpus)
		}
		require.Equal(t, step.want, running.count, step)
	}
}
