package gate

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils/formats"
)

func TestReleasedSettingsOfAMeshOpenWhole(t *testing.T) {
	const name = "mesh/repository/" + FileName
	formats.EachWith(t, name, func(t *testing.T, f formats.Fixture) {
		settings, err := Load(f.Path("mesh/repository"), name)
		require.NoError(t, err)
		require.Equal(t, &Settings{ClusterName: "shop", KnownAs: "east", Peers: map[string]string{"west": "../west"}}, settings)
	})
}
