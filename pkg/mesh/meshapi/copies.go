package meshapi

import (
	"crypto/sha256"
	"encoding/hex"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/weirnet/weir/pkg/mesh/servicemark"
)

// PeerLabel marks a copy. Its value is the name of the WeirPeer.
const PeerLabel = servicemark.PeerLabel

// WitnessLabel is on the slice that stands for a WeirPeer itself. Its value is the UID of one of the
// peer's Nodes, by which the peer recognises itself.
const WitnessLabel = "weir.net/peer-witness"

// Qualify returns the name that a peer's node or pod has in this cluster, such as "n1@west". pkg/mesh takes it apart.
func Qualify(name, peer string) string { return name + "@" + peer }

// CopyName returns the name for the copy of a peer's object. It cannot be that of an agent's slice,
// which ends in a number.
func CopyName(peer, name string) string {
	suffix := "." + peer + ".mesh"
	if len(name)+len(suffix) > validation.DNS1123SubdomainMaxLength {
		sum := sha256.Sum256([]byte(name))
		name = hex.EncodeToString(sum[:16])
	}
	return name + suffix
}

// CopyMeta returns the metadata of a copy. Kubernetes deletes such an object with its WeirPeer.
func (p *WeirPeer) CopyMeta(name string) metav1.ObjectMeta {
	return metav1.ObjectMeta{
		Name:            name,
		Labels:          map[string]string{PeerLabel: p.Name},
		OwnerReferences: []metav1.OwnerReference{{APIVersion: APIVersion, Kind: PeerKind, Name: p.Name, UID: p.UID}},
	}
}
