package filesource

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/internal/formats"
	"github.com/weirnet/weir/pkg/filesource/lastgood"
	"github.com/weirnet/weir/pkg/source"
)

func TestReleasedTextsHaveTheObjectsThatTheirIndexNames(t *testing.T) {
	formats.Each(t, func(t *testing.T, f formats.Fixture) {
		var stored struct{ Index lastgood.Index }
		f.Decode("data/sources/index.json", &stored)
		check := func(dir string, files map[string]*lastgood.File, read func([]byte, string, Options) (*contents, error)) {
			require.NotEmpty(t, files)
			for name, file := range files {
				want, have := file.Versions[0], file.Versions[0]
				c, err := read(f.Original(dir+want.Name), name, Options{ClusterName: "default"})
				require.NoError(t, err)
				c.describe(&have)
				require.Equal(t, want, have)
			}
		}
		check("data/policies/", stored.Index.API, parse)
		check("data/sources/", stored.Index.Sources[source.Kubernetes].Files, parseObject)
		delete(stored.Index.Sources, source.Kubernetes)
		for _, folder := range stored.Index.Sources {
			check("data/sources/", folder.Files, parse)
		}
	})
}
