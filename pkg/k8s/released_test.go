package k8s

import (
	"log/slog"
	"testing"

	"github.com/weirnet/weir/pkg/testutils/formats"
)

func TestReleasedRecordsOpenWhole(t *testing.T) {
	formats.Each(t, func(t *testing.T, f formats.Fixture) {
		log := slog.New(slog.DiscardHandler)
		formats.RequireWhole(t, f.Original("data/api-server/pod-prefixes.json"), LastPodPrefixes(f.Path("data"), log))
		formats.RequireWhole(t, f.Original("data/api-server/store.json"), New(Config{DataDir: f.Path("data"), Logger: log, Pools: true}).record)
	})
}
