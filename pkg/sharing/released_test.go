package sharing

import (
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/sharing/store"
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

func TestReleasedPublishedPodsOpenWhole(t *testing.T) {
	const name = "defaults/run/state/published-pods.json"
	formats.EachWith(t, name, func(t *testing.T, f formats.Fixture) {
		s := &Sharing{
			cfg:     Config{PublishedFile: f.Path(name), Logger: slog.New(slog.DiscardHandler)},
			numbers: numbers{byID: map[identity.NumericIdentity]*number{}, byName: map[string]*number{}},
			visible: map[netip.Addr][]string{},
		}
		s.assumePublished()

		addresses := slices.SortedFunc(maps.Keys(s.visible), netip.Addr.Compare)
		require.Len(t, addresses, 2, "one pod with two addresses")
		s.written = map[store.Key]store.Endpoint{{}: {Addresses: addresses, Set: s.visible[addresses[0]][0]}}
		s.unsavedOwn = true
		f.RequireRewritten(name, func() error {
			s.savePublished()
			return nil
		})
	})
}

func TestReleasedMarksOfStoresAreFound(t *testing.T) {
	formats.Each(t, func(t *testing.T, f formats.Fixture) {
		used := Used{DataDir: f.Path("data")}
		require.True(t, used.Has("etcd"))
		require.False(t, used.Has("crd"))
	})
}
