package healthcheck

import (
	"bytes"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils/formats"
	"github.com/weirnet/weir/pkg/testutils/leaks"
)

func TestMain(m *testing.M) { os.Exit(leaks.Check(m)) }

func TestReleasedAnswersOpenWhole(t *testing.T) {
	const name = "run/state/outside/health-checks.json"
	formats.EachWith(t, name, func(t *testing.T, f formats.Fixture) {
		text := bytes.ReplaceAll(f.Original(name), []byte(f.BootID()), []byte(bootID()))
		require.NoError(t, os.WriteFile(f.Path(name), text, 0o600))
		all, err := load(f.Path(name))
		require.NoError(t, err)
		formats.RequireWhole(t, text, file{fileVersion, bootID(), all})
	})
}
