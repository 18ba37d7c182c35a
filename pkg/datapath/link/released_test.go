package link

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils/formats"
)

func TestReleasedMarksOpenWhole(t *testing.T) {
	formats.Each(t, func(t *testing.T, f formats.Fixture) {
		for alias := range strings.SplitSeq(strings.TrimSpace(string(f.Original("marks.txt"))), "\n") {
			mark, ours := ParseMark(alias)
			require.True(t, ours)
			require.Equal(t, "uid-"+mark.Pod, mark.UID)
			require.Equal(t, alias, mark.String())
		}
	})
}
