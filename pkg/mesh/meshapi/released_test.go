package meshapi

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/util/yaml"

	"github.com/weirnet/weir/pkg/testutils/formats"
)

func TestReleasedPeersAndTheirNodesOpenWhole(t *testing.T) {
	for _, name := range []string{"mesh/east.json", "mesh/west.json"} {
		formats.EachWith(t, name, func(t *testing.T, f formats.Fixture) {
			requireWhole[WeirPeer](t, f, name, PeerKind)
			requireWhole[WeirPeerNode](t, f, name, NodeKind)
		})
	}
}

func requireWhole[T any](t *testing.T, f formats.Fixture, name, kind string) {
	decoded := formats.Objects[T](f, name, kind)
	for i, text := range formats.Objects[json.RawMessage](f, name, kind) {
		formats.RequireWhole(t, text, decoded[i])
	}
}

func TestTheReleasedCRDsAreKept(t *testing.T) {
	const name = "mesh/crds.json" // in the order of CRDs
	formats.EachWith(t, name, func(t *testing.T, f formats.Fixture) {
		for i, released := range formats.Objects[json.RawMessage](f, name, "CustomResourceDefinition") {
			var current any
			require.NoError(t, yaml.Unmarshal([]byte(CRDs()[i]), &current))
			formats.RequireCRDKept(t, released, current)
		}
	})
}
