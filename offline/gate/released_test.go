package gate

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils/formats"
)

func TestReleasedSettingsOpenWhole(t *testing.T) {
	const name = "repository/" + FileName
	formats.EachWith(t, name, func(t *testing.T, f formats.Fixture) {
		settings, err := Load(f.Path("repository"), name)
		require.NoError(t, err)
		require.NoError(t, os.Remove(f.Path(name)))

		written, err := settings.Save(f.Path("repository"))
		require.NoError(t, err)
		require.YAMLEq(t, string(f.Original(name)), string(written))
	})
}
