package cmd

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTheTablesFollowCPUsAndMemoryUnlessTheyAreSet(t *testing.T) {
	for _, c := range []struct{ cpus, gib, want int }{
		{1, 1, 65536}, {2, 3, 65536}, {2, 7, 131072}, {8, 31, 262144}, {24, 90, 524288}, {64, 7, 131072}, {256, 1000, 1 << 20},
	} {
		require.EqualValues(t, c.want, connectionsFor(c.cpus, uint64(c.gib)<<30), "%d CPUs, %d GiB", c.cpus, c.gib)
	}
	require.EqualValues(t, 5000, (&Config{CTEntries: 5000}).connections())
}
