package filesource

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/source/ingest"
	"github.com/weirnet/weir/pkg/source/lastgood"
	"github.com/weirnet/weir/pkg/source/manifest"
	"github.com/weirnet/weir/pkg/source/objects"
	"github.com/weirnet/weir/pkg/testutils/formats"
)

func TestReleasedTextsHaveTheObjectsThatTheirIndexNames(t *testing.T) {
	formats.Each(t, func(t *testing.T, f formats.Fixture) {
		var stored struct{ Index lastgood.Index }
		f.Decode("data/sources/index.json", &stored)
		check := func(dir string, files map[string]*lastgood.File, read func(text []byte, path string) []*objects.Object) {
			require.NotEmpty(t, files)
			for name, file := range files {
				want, have := file.Versions[0], file.Versions[0]
				ingest.Describe(&have, read(f.Original(dir+want.Name), name))
				require.Equal(t, want, have)
			}
		}
		ofFile := func(text []byte, path string) []*objects.Object {
			c, err := manifest.Parse(text, path, objects.Options{ClusterName: "default"})
			require.NoError(t, err)
			return c.List()
		}
		check("data/policies/", stored.Index.API, ofFile)
		check("data/sources/", stored.Index.Sources[source.Kubernetes].Files, func(text []byte, path string) []*objects.Object {
			o, err := objects.DecodeStored(text, path, objects.Options{ClusterName: "default"})
			require.NoError(t, err)
			return []*objects.Object{o}
		})
		delete(stored.Index.Sources, source.Kubernetes)
		for _, folder := range stored.Index.Sources {
			check("data/sources/", folder.Files, ofFile)
		}
	})
}
