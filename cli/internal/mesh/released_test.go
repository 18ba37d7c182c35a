package mesh

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/internal/mesh/meshapi"
	"github.com/weirnet/weir/internal/stored/formats"
)

// A repeated join replaces these objects by their names, and a leave finds them by their label.
func TestAJoinHasTheAccessObjectsOfAReleasedOne(t *testing.T) {
	const name = "mesh/access.json"
	formats.EachWith(t, name, func(t *testing.T, f formats.Fixture) {
		credential := []byte("removed")
		current := map[string]fields{}
		for _, o := range append(accessObjects("kube-system", "west"), peerSecret("kube-system", "west", credential, credential)) {
			current[o.path()] = o.Object
		}

		var released struct{ Items []Object }
		f.Decode(name, &released)
		require.Len(t, released.Items, 6)

		for _, o := range released.Items {
			require.Contains(t, current, o.path())
			formats.RequireWhole(t, withoutServerFields(t, o), current[o.path()])
		}
	})
}

func withoutServerFields(t *testing.T, o Object) []byte {
	o.SetUID("")
	o.SetResourceVersion("")
	o.SetCreationTimestamp(metav1.Time{})
	if o.Object["type"] == "Opaque" { // the default
		delete(o.Object, "type")
	}

	text, err := json.Marshal(o.Object)
	require.NoError(t, err)
	return text
}

func TestAReleasedPeerIsRecognisedUnderAnotherContext(t *testing.T) {
	const name = "mesh/east.json"
	formats.EachWith(t, name, func(t *testing.T, f formats.Fixture) {
		east, west := ordinary("east", 77), ordinary("renamed", 78)
		east.peers = formats.Objects[meshapi.WeirPeer](f, name, meshapi.PeerKind)
		west.uid = east.peers[0].Annotations["weir.net/cluster-uid"]
		require.NotEmpty(t, west.uid)

		assert.Equal(t, "west", chooseName(west, east))
		assert.Equal(t, "west", east.peers[0].Annotations[contextAnnotation])
	})
}
