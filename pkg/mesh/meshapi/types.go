package meshapi

import (
	"net/netip"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/pkg/k8s/v1alpha1"
)

// The kinds, their resources and their paths. Both are cluster-scoped.
const (
	APIVersion = v1alpha1.Group + "/" + v1alpha1.Version

	PeerKind     = "WeirPeer"
	PeerResource = "weirpeers"
	PeersPath    = "/apis/" + APIVersion + "/" + PeerResource

	NodeKind     = "WeirPeerNode"
	NodeResource = "weirpeernodes"
	NodesPath    = "/apis/" + APIVersion + "/" + NodeResource
)

// The keys of a peer's Secret, as in the Secret of a service account's token. Other keys are ignored.
const (
	TokenKey = "token"
	CAKey    = "ca.crt" // PEM; without it the system's authorities count
)

const (
	// ContactEvery is the time between two writes of PeerStatus.LastContact.
	ContactEvery = 10 * time.Second
	// StaleAfter is the time without a peer's API server after which its copies are stale.
	StaleAfter = 30 * time.Second
	// MaxLabelSets is the most label sets of one peer that have a local number.
	MaxLabelSets = 10_000
	// MaxRefusals is the most refused objects that a status names.
	MaxRefusals = 20
	// MaxSilentNodes is the most silent nodes that a status names.
	MaxSilentNodes = 100
)

// WeirPeer joins another cluster to this one. Policies know that cluster by the object's name.
type WeirPeer struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata"`
	Spec              PeerSpec   `json:"spec"`
	Status            PeerStatus `json:"status,omitzero"`
}

// PeerSpec says how to read a peer, and which addresses it may have.
type PeerSpec struct {
	// Servers are the URLs of its API servers, such as https://192.0.2.1:6443.
	Servers []string `json:"servers"`
	// Secret is the name of a Secret in the operator's namespace; see TokenKey.
	Secret    string   `json:"secret"`
	PodCIDRs  []string `json:"podCIDRs"`
	NodeCIDRs []string `json:"nodeCIDRs"`
	// ExpireAfter is the time without contact after which its pods become unknown; nil: never.
	ExpireAfter *metav1.Duration `json:"expireAfter,omitempty"`
}

// State sums up the import of a peer. It is empty until an operator has seen the WeirPeer.
type State string

// The states of a peer.
const (
	Connecting State = "Connecting" // it was never read
	Connected  State = "Connected"
	Stale      State = "Stale"   // no contact for StaleAfter; the copies stay
	Expired    State = "Expired" // no contact for PeerSpec.ExpireAfter; its pods are unknown
	Refused    State = "Refused" // it has the name of this cluster; nothing is copied
)

// PeerStatus is written by the operator.
type PeerStatus struct {
	ObservedGeneration int64 `json:"observedGeneration,omitempty"`
	State              State `json:"state,omitempty"`
	// Problem says why the copies are not up to date, and what to do.
	Problem string `json:"problem,omitempty"`
	// LastContact advances every ContactEvery while the peer is read. It is by the operator's
	// clock, so other machines may only ask whether it changes.
	LastContact *metav1.Time `json:"lastContact,omitempty"`
	// KnownAs is the peer's name for this cluster. If it is empty while the state is Connected,
	// the peer does not import this cluster.
	KnownAs string `json:"knownAs,omitempty"`

	// The numbers of copies.
	Nodes     int `json:"nodes"`
	Pods      int `json:"pods"`
	LabelSets int `json:"labelSets"`

	// Refused has the first MaxRefusals of RefusedCount objects.
	Refused      []Refusal `json:"refused,omitempty"`
	RefusedCount int       `json:"refusedCount"`
	// RefusedByPeer has the first MaxRefusals nodes of this cluster that the peer refuses.
	RefusedByPeer []Refusal `json:"refusedByPeer,omitempty"`

	Probe Probe `json:"probe,omitzero"`
}

// Refusal names an object of a peer that is not copied.
type Refusal struct {
	Kind   string `json:"kind"`
	Name   string `json:"name"` // as the peer calls it
	Reason string `json:"reason"`
}

// ProbeState is empty before the first probe.
type ProbeState string

// The results of probes.
const (
	Answering  ProbeState = "Answering"
	Silent     ProbeState = "Silent"     // it has answered before
	Unanswered ProbeState = "Unanswered" // it has never answered
)

// Probe is the result of probing a peer's nodes on the path of the pods.
type Probe struct {
	State   ProbeState `json:"state,omitempty"`
	Message string     `json:"message,omitempty"`

	// SilentNodes has the first MaxSilentNodes of SilentCount nodes that did not answer while others did.
	SilentNodes []string `json:"silentNodes,omitempty"`
	SilentCount int      `json:"silentCount,omitempty"`
}

// WeirPeerNode is the copy of a peer's node. Its name is CopyName(peer, node).
type WeirPeerNode struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata"`
	Spec              NodeSpec `json:"spec"`
}

// NodeSpec is written by the operator, which has checked all addresses against the peer's ranges.
type NodeSpec struct {
	Peer string `json:"peer"`
	// Node is the name in the peer. The copied slices name it Qualify(Node, Peer).
	Node string `json:"node"`
	// Addresses has at least one address; the internal ones come first.
	Addresses []string `json:"addresses"`
	// External are those of Addresses that are only an ExternalIP.
	External []string `json:"external,omitempty"`
	PodCIDRs []string `json:"podCIDRs,omitempty"`
	// Encryption is the record of the node's public keys, unparsed; see pkg/encryption.
	Encryption string `json:"encryption,omitempty"`
	// Silent means that the Node's condition Ready is Unknown.
	Silent bool `json:"silent,omitempty"`
}

// Prefixes returns the pod prefixes and the addresses.
func (n NodeSpec) Prefixes() []netip.Prefix {
	out := v1alpha1.Prefixes(n.PodCIDRs)
	for _, text := range n.Addresses {
		if a, err := netip.ParseAddr(text); err == nil {
			out = append(out, netip.PrefixFrom(a, a.BitLen()))
		}
	}
	return out
}
