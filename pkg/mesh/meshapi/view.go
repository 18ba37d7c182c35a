package meshapi

import (
	"net/netip"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
)

// View is what the operator knows of a peer. Nothing in it may be changed.
type View struct {
	// Peer has the status as it was last stored, perhaps by the former leader.
	Peer *WeirPeer
	// Listed is false until this leader has read the peer. Services and EndpointSlices are then
	// empty, and the copies must stay.
	Listed bool
	// Stale is true after StaleAfter without contact, and Expired after the peer's ExpireAfter.
	Stale, Expired bool
	// Nodes are the copies, by name. They are there even if Listed is false.
	Nodes []*WeirPeerNode
	// Services and EndpointSlices are those of the peer's last list and watch, in any order,
	// without the objects that have PeerLabel. Their content is unchecked.
	Services       []*corev1.Service
	EndpointSlices []*discoveryv1.EndpointSlice
	// Revision changes with Peer's spec, Nodes, Services, EndpointSlices and the results of CheckAddress.
	Revision uint64
	// CheckAddress says why an address cannot be that of a pod or node of the peer.
	CheckAddress func(netip.Addr) error
}
