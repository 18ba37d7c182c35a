package conditions

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/flow/drop"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/maps/backupmap"
)

func TestLostConnectionsAndShortagesBreakPodsForAWhile(t *testing.T) {
	var losses connectionLosses
	var drops shortages
	w, now := health.New(), time.Now()
	look := func(after time.Duration, lost uint32, exhausted uint64) (codes []string) {
		now = now.Add(after)
		losses.warn(w, backupmap.Usage{Lost: lost}, now)
		drops.warn(w, func(reason uint8) uint64 {
			return map[drop.Reason]uint64{drop.SnatExhausted: exhausted}[drop.Reason(reason)]
		}, now)
		for _, warning := range w.List() {
			require.Equal(t, health.BreaksPods, warning.Breaks)
			codes = append(codes, warning.Code)
		}
		return codes
	}
	require.Empty(t, look(0, 5, 0), "an earlier agent has reported these")
	require.ElementsMatch(t, []string{codePushedOut, codeDropped}, look(time.Second, 8, 1))
	require.Equal(t, []string{codePushedOut}, look(2*time.Minute, 8, 1))
	require.Contains(t, w.List()[0].Text, "3 open connections were evicted")
	require.Empty(t, look(lossWarnsFor, 8, 1))

	losses.warn(w, backupmap.Usage{Lost: 8, Unprotected: 1}, now)
	require.Equal(t, health.BreaksPods, w.List()[0].Breaks, "also before a sweep has found a loss")
}
