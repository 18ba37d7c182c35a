package ctmap

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// A model of a table: connections come at a rate, and expire 10 seconds later.
func TestSweepsKeepRoomUnderLoadAndSlowDownAfterIt(t *testing.T) {
	const size, lasting = DefaultEntries, 10000
	var p Pace
	wait, left := LongestInterval, lasting
	sweep := func(rate float64) (fullest int) {
		fullest = left + int(rate*wait.Seconds())
		left = min(fullest, lasting+int(10*rate))
		wait = p.Next(Swept{Deleted: fullest - left, Left: left, Size: size, Since: wait, Took: time.Millisecond})
		return fullest
	}
	sweep(0)
	sweep(100)
	require.Equal(t, LongestInterval, wait)
	sweep(1500)
	for range 20 {
		require.Less(t, sweep(2500), size*3/4, "a sweep every 30 seconds would find 110,000")
	}
	require.Less(t, wait, 5*time.Second)
	for range 4 {
		before := wait
		sweep(0)
		require.Equal(t, min(2*before, LongestInterval), wait)
	}
	require.Equal(t, LongestInterval, wait)
}

func TestSweepsOfAFullTableHaveLimits(t *testing.T) {
	for took, want := range map[time.Duration]time.Duration{
		time.Millisecond: ShortestInterval, 100 * time.Millisecond: 5 * time.Second, time.Minute: LongestInterval,
	} {
		require.Equal(t, want, new(Pace).Next(Swept{Left: 1000, Size: 1000, Since: time.Second, Took: took}))
	}
}
