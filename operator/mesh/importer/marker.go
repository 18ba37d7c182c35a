package importer

import (
	"encoding/json"
	"slices"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/weirnet/weir/pkg/k8s/v1alpha1"
	"github.com/weirnet/weir/pkg/mesh"
	"github.com/weirnet/weir/pkg/mesh/meshapi"
)

// refusedAnnotation of a marker tells the peer which of its nodes are refused, as a JSON list of meshapi.Refusal.
const refusedAnnotation = "weir.net/peer-refused-nodes"

// markerName is that of the slice that stands for the WeirPeer itself. No copy can have it.
func (p *peer) markerName() string { return p.name + ".mesh" }

// marker returns that slice. It keeps its witness as long as the peer has that Node.
func (p *peer) marker(have *v1alpha1.WeirEndpointSlice) *v1alpha1.WeirEndpointSlice {
	var witness string
	if have != nil {
		witness = have.Labels[meshapi.WitnessLabel]
	}
	if nodes := &p.theirs.nodes; !hasNode(nodes, witness) {
		for _, name := range sortedKeys(nodes.rows) {
			if uid := string(nodes.rows[name].value.uid); uid != "" && validation.IsValidLabelValue(uid) == nil {
				witness = uid
				break
			}
		}
	}

	want := &v1alpha1.WeirEndpointSlice{ObjectMeta: p.copyMeta(p.markerName(), "")}
	want.Spec.Node = meshapi.Qualify("", p.name)
	if witness != "" {
		want.Labels[meshapi.WitnessLabel] = witness
	}
	if refused := p.refusedNodes(have); refused != "" {
		want.Annotations = map[string]string{refusedAnnotation: refused}
	}
	return want
}

// refusedNodes returns the value of refusedAnnotation. It stays until this leader has judged the nodes.
func (p *peer) refusedNodes(have *v1alpha1.WeirEndpointSlice) string {
	if p.prefixes == nil && have != nil {
		return have.Annotations[refusedAnnotation]
	}

	refused := firstRefusals(slices.Concat(p.refused[allNodes], p.theirs.nodes.unreadable()))
	if refused == nil {
		return ""
	}
	text, _ := json.Marshal(refused) // it has only strings
	return string(text)
}

// refusedByPeer returns the nodes of this cluster that the peer refuses. knownAs is its name for this cluster.
func (p *peer) refusedByPeer(knownAs string) []meshapi.Refusal {
	if !p.theirs.markers.listed {
		return p.object.Status.RefusedByPeer
	}

	var refused []meshapi.Refusal
	for _, marker := range p.theirs.markers.values() {
		text := marker.Annotations[refusedAnnotation]
		if text != "" && marker.Spec.Node == meshapi.Qualify("", knownAs) && json.Unmarshal([]byte(text), &refused) != nil {
			return []meshapi.Refusal{{Kind: "Node", Name: "(unknown)", Reason: "its list cannot be read; run weir mesh status there"}}
		}
	}
	return firstRefusals(refused)
}

func hasNode(nodes *table[node], uid string) bool {
	for _, n := range nodes.rows {
		if uid != "" && n.value.uid == types.UID(uid) {
			return true
		}
	}
	return false
}

// knownAs returns the peer's name for this cluster, or "". The peer's token cannot read its
// WeirPeers, but one of its markers has the UID of a local Node. The last name stays while its
// marker does, because the peer needs a moment to replace a witness that was deleted.
func (p *peer) knownAs() (found string) {
	last := p.object.Status.KnownAs
	if !p.theirs.markers.listed {
		return last
	}

	for _, key := range sortedKeys(p.theirs.markers.rows) {
		marker := p.theirs.markers.rows[key].value
		if marker == nil {
			continue
		}
		name := mesh.PeerOf(marker.Spec.Node)
		switch {
		case validation.IsDNS1123Label(name) != nil:
		case hasNode(&p.nodes, marker.Labels[meshapi.WitnessLabel]):
			return name
		case name == last:
			found = last
		}
	}
	return found
}
