package cases

import (
	"bytes"
	"compress/gzip"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/offline/casefile"
)

func TestCalicosKindsGetTheVerdictsThatCalicoComputed(t *testing.T) {
	packed, err := os.ReadFile("testdata/calico-cases.json.gz")
	require.NoError(t, err)
	text, err := gzip.NewReader(bytes.NewReader(packed))
	require.NoError(t, err)
	set, err := casefile.Read(text)
	require.NoError(t, err)

	verdicts := 0
	for _, c := range set.Cases {
		asked, err := play(t, set.Worlds[c.World], c, "default")
		if err != nil {
			t.Errorf("%s: %v", c.ID, err)
		}
		verdicts += asked
	}
	require.Equal(t, 30*624, verdicts)
}
