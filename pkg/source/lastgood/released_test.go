package lastgood

import (
	"encoding/json"
	"log/slog"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils/formats"
)

func TestReleasedIndexesAndTextsOpenWhole(t *testing.T) {
	formats.Each(t, func(t *testing.T, f formats.Fixture) {
		copies := f.Names("/(index|sources).json")
		require.Len(t, copies, 3)
		for _, name := range copies { // one copy fewer in each round
			s, err := Open(Config{Dir: f.Path("data"), StateDir: f.Path("run/state"), Logger: slog.New(slog.DiscardHandler)})
			require.NoError(t, err)
			var file struct{ Index json.RawMessage }
			f.Decode(name, &file)
			formats.RequireWhole(t, file.Index, s.Index())
			for _, source := range s.Index().Sources {
				for _, file := range source.Files {
					text, err := s.Text(file.Versions[0])
					require.NoError(t, err)
					require.Equal(t, f.Original("data/sources/"+file.Versions[0].Name), text)
				}
			}
			for id, file := range s.Index().API {
				text, err := s.APIText(file.Versions[0])
				require.NoError(t, err)
				require.Equal(t, f.Original("data/policies/"+file.Versions[0].Name), text)
				require.NoError(t, os.Remove(s.APIPath(id))) // the next round needs the second copy
			}
			require.NoError(t, os.Remove(f.Path(name)))
		}
	})
}

func TestEachCopyOfAReleasedJournalOpensWhole(t *testing.T) {
	formats.EachWith(t, "data/sources/index.journal", func(t *testing.T, f formats.Fixture) {
		for _, name := range []string{"data/sources/index.journal", "data/policies.copy/index.journal"} {
			s, err := Open(Config{Dir: f.Path("data"), StateDir: f.Path("run/state"), Logger: slog.New(slog.DiscardHandler)})
			require.NoError(t, err)
			var line struct {
				Amendment struct {
					Source string
					Files  json.RawMessage
				}
			}
			f.Decode(name, &line)
			formats.RequireWhole(t, line.Amendment.Files, s.Index().Sources[line.Amendment.Source].Files)
			require.NoError(t, os.Remove(f.Path(name)))
		}
	})
}

func TestEachReleasedMarkOfAnOutdatedIndexIsFound(t *testing.T) {
	for _, mark := range []string{"data/policies.copy/sources.outdated", "run/state/sources.outdated"} {
		formats.EachWith(t, "defaults/"+mark, func(t *testing.T, f formats.Fixture) {
			require.NoError(t, os.Rename(f.Path("defaults/"+mark), f.Path(mark)))

			s, err := Open(Config{Dir: f.Path("data"), StateDir: f.Path("run/state"), Logger: slog.New(slog.DiscardHandler)})
			require.NoError(t, err)
			require.True(t, s.Outdated())
		})
	}
}
