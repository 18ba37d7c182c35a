package cluster

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/health"
)

func TestOnlyAFaultOfThePodsPathBreaksPods(t *testing.T) {
	for results, want := range map[[2]ProbeResult]bool{{OK, Lost}: true, {OK, OneWay}: true, {OK, MTUHole}: true, {Lost, Lost}: false, {OK, NoTCP}: false, {Lost, OK}: false} {
		got := warnings([]Probe{{Path: ToNode, Result: results[0]}, {Path: ToPods, Result: results[1]}})
		require.Len(t, got, 1)
		require.Equal(t, want, got[0].Breaks == health.BreaksPods, "node and pods: %v", results)
	}
}
