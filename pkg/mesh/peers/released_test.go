package peers

import (
	"log/slog"
	"testing"

	"github.com/weirnet/weir/pkg/testutils/formats"
)

func TestReleasedPeersOpenWhole(t *testing.T) {
	const name = "mesh/data/mesh-peers.json"
	formats.EachWith(t, name, func(t *testing.T, f formats.Fixture) {
		w := New(Config{DataDir: f.Path("mesh/data"), Logger: slog.New(slog.DiscardHandler)})
		w.stored = storedPeers{} // or save would find nothing to do
		f.RequireRewritten(name, w.save)
	})
}
