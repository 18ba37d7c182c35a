package importer

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/weirnet/weir/pkg/mesh/meshapi"
	"github.com/weirnet/weir/pkg/testutils/formats"
)

const releasedEast, releasedWest = "mesh/east.json", "mesh/west.json"

func TestReleasedCopiesAreTheWantedOnes(t *testing.T) {
	formats.EachWith(t, releasedEast, func(t *testing.T, f formats.Fixture) {
		p := releasedPeer(t, f, releasedEast, releasedWest)
		require.Empty(t, p.planNodes())
		require.Len(t, p.sliceCopies.rows, 2, "the pods of one node, and the marker")

		r := newRound(p)
		for name, have := range p.sliceCopies.rows {
			want, known := r.wantedSlice(name, nil)
			require.True(t, known, name)
			require.NotNil(t, want, name)
			assert.Equal(t, have.value.Spec, want.Spec, name)
			assert.True(t, sameMarks(have.value, want), "%v is not %v", have.value.ObjectMeta, want.ObjectMeta)
		}
		assert.Empty(t, r.claims, "the released identities have all label sets")
	})
}

func TestAReleasedMarkerTellsAPeerItsNameAndItsRefusedNodes(t *testing.T) {
	formats.EachWith(t, releasedWest, func(t *testing.T, f formats.Fixture) {
		p := releasedPeer(t, f, releasedWest, releasedEast)
		refused := p.object.Status.RefusedByPeer
		require.NotEmpty(t, refused)
		p.object.Status = meshapi.PeerStatus{}

		assert.Equal(t, "west", p.knownAs())
		assert.Equal(t, refused, p.refusedByPeer("west"))
	})
}

// releasedPeer returns the peer of an operator that has listed the objects of two files.
func releasedPeer(t *testing.T, f formats.Fixture, own, theirs string) *peer {
	selected := func(name, kind, selector string) (texts []string) {
		wanted, err := labels.Parse(selector)
		require.NoError(t, err)

		heads := formats.Objects[metav1.PartialObjectMetadata](f, name, kind)
		for i, text := range formats.Objects[json.RawMessage](f, name, kind) {
			if wanted.Matches(labels.Set(heads[i].Labels)) {
				texts = append(texts, string(text))
			}
		}
		return texts
	}

	m := newImporter(settings{maxLabelSets: meshapi.MaxLabelSets})
	list(&m.nodes, selected(own, "Node", "")...)
	list(&m.agents, selected(own, "WeirNode", "")...)
	list(&m.numbers, selected(own, "WeirIdentity", "")...)
	list(&m.nodeCopies, selected(own, meshapi.NodeKind, "")...)
	list(&m.sliceCopies, selected(own, "WeirEndpointSlice", meshapi.PeerLabel)...)

	p := newPeer(m, formats.Objects[*meshapi.WeirPeer](f, own, meshapi.PeerKind)[0])
	list(&p.theirs.nodes, selected(theirs, "Node", "")...)
	list(&p.theirs.agents, selected(theirs, "WeirNode", "")...)
	list(&p.theirs.sets, selected(theirs, "WeirIdentity", "!"+meshapi.PeerLabel)...)
	list(&p.theirs.slices, selected(theirs, "WeirEndpointSlice", "!"+meshapi.PeerLabel)...)
	list(&p.theirs.markers, selected(theirs, "WeirEndpointSlice", meshapi.WitnessLabel)...)
	return p
}
