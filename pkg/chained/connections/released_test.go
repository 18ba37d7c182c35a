package connections

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils/formats"
	"github.com/weirnet/weir/pkg/testutils/leaks"
)

func TestMain(m *testing.M) { os.Exit(leaks.Check(m)) }

func TestAReleasedRecordSaysThatItsNodeEnforces(t *testing.T) {
	const name = "chained/annotations.json"
	formats.EachWith(t, name, func(t *testing.T, f formats.Fixture) {
		var annotations map[string]string
		f.Decode(name, &annotations)
		records := map[string]string{"released": annotations["weir.dev/masquerading"]}

		w := MasqueradeWatcher{Node: "current"}
		require.True(t, w.anyPeer(records, wordEnforces))
		require.False(t, w.anyPeer(records, wordMasquerades))
	})
}
