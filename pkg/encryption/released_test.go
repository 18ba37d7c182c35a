package encryption

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils/formats"
)

func TestReleasedKeysAndRecordsOpenWhole(t *testing.T) {
	formats.EachWith(t, "data/encryption/private-keys.json", func(t *testing.T, f formats.Fixture) {
		s := Settings{Node: "n1", DataDir: f.Path("data")}
		keys, damage := loadKeyring(s)
		require.Nil(t, damage)
		f.RequireRewritten("data/encryption/private-keys.json", func() error { return keys.save(s) })
		peers, damage := loadDirectory(s)
		require.Nil(t, damage)
		f.RequireRewritten("data/encryption/peers.json", func() error { return peers.save(s) })

		var etcd map[string]string
		f.Decode("keys/etcd.json", &etcd)
		published := []string{string(f.Original("keys/n2.json")), etcd["weir/v1/default/encryption/n2"]}
		var objects struct {
			Items []struct {
				Kind     string
				Metadata struct{ Annotations map[string]string }
			}
		}
		f.Decode("objects.json", &objects)
		for _, o := range objects.Items {
			if o.Kind == "WeirNode" {
				published = append(published, o.Metadata.Annotations["weir.dev/encryption"])
			}
		}
		require.Len(t, published, 4)
		for _, text := range published {
			r, err := parseRecord(text)
			require.NoError(t, err)
			formats.RequireWhole(t, []byte(text), r)
		}
	})
}
