package mesh

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/pkg/mesh"
	"github.com/weirnet/weir/pkg/mesh/meshapi"
	"github.com/weirnet/weir/pkg/testutils/formats"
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

func TestAJoinGrantsAllRightsOfAReleasedOne(t *testing.T) {
	const name = "mesh/roles.json"
	formats.EachWith(t, name, func(t *testing.T, f formats.Fixture) {
		current := map[string][]rbacv1.PolicyRule{
			operatorRole: meshapi.OperatorRules(),
			agentRole:    meshapi.AgentRules(),
			readerRole:   meshapi.ReaderRules(),
		}
		for _, role := range formats.Objects[rbacv1.ClusterRole](f, name, "ClusterRole") {
			assert.Subset(t, current[role.Name], role.Rules, role.Name)
		}
	})
}

func TestARepeatedJoinKeepsTheReleasedNameAndFollowsAMovedServer(t *testing.T) {
	const name = "mesh/kube-system.json"
	formats.EachWith(t, name, func(t *testing.T, f formats.Fixture) {
		var system metav1.PartialObjectMetadata
		f.Decode(name, &system)
		assert.Equal(t, mesh.NamesNamespace, system.Name)
		assert.Equal(t, []string{"east"}, mesh.ParseNames(system.Annotations[mesh.NamesAnnotation]))

		peer := formats.Objects[meshapi.WeirPeer](f, "mesh/east.json", meshapi.PeerKind)[0]
		assert.Equal(t, "east", peer.Annotations[mesh.PeerAnnotation])

		west := ordinary("west", 78)
		west.foundServers = []string{"https://moved"}
		servers, found := chooseServers(west, &peer)
		assert.Equal(t, west.foundServers, servers)
		assert.True(t, found)
	})
}
