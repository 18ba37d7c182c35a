package cmd

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils/formats"
)

func TestReleasedFilesPassAndEachNewerOneIsRefused(t *testing.T) {
	formats.Each(t, func(t *testing.T, f formats.Fixture) {
		c := &Config{DataDir: f.Path("data"), StateDir: f.Path("run/state")}
		require.NoError(t, c.checkVersions())
		for _, name := range f.Names(`^(data|run/state)/.*\.json$`) {
			require.NoError(t, os.WriteFile(f.Path(name), []byte(`{"version":1000}`), 0o600))
			if strings.Contains(name, "/proxy/") {
				require.NoError(t, c.checkVersions(), "a newer proxy may run beside this agent")
			} else {
				require.ErrorContains(t, c.checkVersions(), f.Path(name))
			}
			require.NoError(t, os.Remove(f.Path(name)))
		}
	})
}
