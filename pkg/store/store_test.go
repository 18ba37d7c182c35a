package store

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/labels"
)

func TestCandidatesAreAllNumbersOnceAndNamesNeverChange(t *testing.T) {
	set, err := labels.ParseArray("k8s:app=web")
	require.NoError(t, err)
	require.Equal(t, "25ztcmzjtupcrcej6kbxxilt7h", SetName(set), "stored objects have this name")
	all := slices.Collect(Candidates(set, 300))
	require.EqualValues(t, 300, all[0])
	require.Equal(t, all[1], slices.Collect(Candidates(set, 1<<16))[0], "a number outside the range is not preferred")
	slices.Sort(all)
	require.Len(t, slices.Compact(all), 65536-256)
	require.True(t, Shareable(all[0]) && Shareable(all[len(all)-1]))
}
