package gate

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils/formats"
)

func TestReleasedSettingsWithRenderOpenWhole(t *testing.T) {
	const name = "cluster/repository/" + FileName
	formats.EachWith(t, name, func(t *testing.T, f formats.Fixture) {
		settings, err := Load(f.Path("cluster/repository"), name)
		require.NoError(t, err)
		require.NoError(t, os.Remove(f.Path(name)))

		written, err := settings.Save(f.Path("cluster/repository"))
		require.NoError(t, err)
		require.YAMLEq(t, string(f.Original(name)), string(written))
	})
}
