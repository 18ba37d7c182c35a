package sysctl

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils/formats"
)

func TestReleasedChangesOpenWhole(t *testing.T) {
	formats.Each(t, func(t *testing.T, f formats.Fixture) {
		const name = "run/state/sysctls.json"
		changes, damage := open(t.TempDir(), f.Path(name))
		require.Nil(t, damage)
		formats.RequireWhole(t, f.Original(name), record{Version: recordVersion, Changes: changes.List()})
	})
}
