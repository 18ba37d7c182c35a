package sharing

import (
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils/formats"
)

func TestReleasedRemotePodsOpenWhole(t *testing.T) {
	formats.Each(t, func(t *testing.T, f formats.Fixture) {
		const name = "run/state/remote-pods.json"
		s := &Sharing{cfg: Config{File: f.Path(name), Logger: slog.New(slog.DiscardHandler)}}
		pods := s.load()
		require.Len(t, pods, 2, "one pod with two addresses")
		for _, pod := range pods {
			formats.RequireWhole(t, f.Original(name), []any{pod.endpoint()})
		}
	})
}

func TestReleasedMarksOfStoresAreFound(t *testing.T) {
	formats.Each(t, func(t *testing.T, f formats.Fixture) {
		used := Used{DataDir: f.Path("data")}
		require.True(t, used.Has("etcd"))
		require.False(t, used.Has("crd"))
	})
}
