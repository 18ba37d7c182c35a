package routingmode

import (
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"

	"github.com/weirnet/weir/pkg/testutils/formats"
)

func TestTheReleasedModeOfANodeOpensWhole(t *testing.T) {
	const name = "defaults/data/api-server/routing.json"
	formats.EachWith(t, name, func(t *testing.T, f formats.Fixture) {
		n := Node{DataDir: f.Path("defaults/data"), Log: slog.New(slog.DiscardHandler)}
		choice := n.load()
		require.Equal(t, Choice{Mode: VXLAN}, choice)

		f.RequireRewritten(name, func() error {
			n.Remember(choice)
			return nil
		})
	})
}

func TestTheReleasedModeOfAClusterIsFound(t *testing.T) {
	const name = "defaults/routing.json"
	formats.EachWith(t, name, func(t *testing.T, f formats.Fixture) {
		var shared corev1.ConfigMap
		f.Decode(name, &shared)
		require.Equal(t, configMapName, shared.Name)
		require.Equal(t, VXLAN, shared.Data[modeKey])
	})
}
