package services

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	mcs "sigs.k8s.io/mcs-api/pkg/apis/v1beta1"

	"github.com/weirnet/weir/pkg/mesh/meshapi"
	"github.com/weirnet/weir/pkg/mesh/servicemark"
)

// Local is this cluster, with the objects of earlier plans.
type Local struct {
	Services []*corev1.Service
	Slices   []*discoveryv1.EndpointSlice

	// Only PlanClusterSet reads these.
	Namespaces  map[string]bool // those that take new objects
	Exports     []*mcs.ServiceExport
	Imports     []*mcs.ServiceImport
	JoinedNames []string // of this cluster, sorted
}

// Peer is another cluster.
type Peer struct {
	meshapi.View
	Probe       meshapi.ProbeState
	SilentNodes []string // sorted
	// SilentFamilies has 0.0.0.0/0 or ::/0 if no node has ever answered in that family.
	SilentFamilies []netip.Prefix
	Findings       Findings

	sets *addressSets // nil until addresses has made them
}

// refusingOwnServers returns peers that may not name this cluster's API servers as backends. These are often no
// nodes, but lie in a network that the clusters share.
func refusingOwnServers(peers []Peer, own map[Key][]*discoveryv1.EndpointSlice) []Peer {
	var servers []string
	for _, s := range own[Key{Namespace: "default", Name: "kubernetes"}] {
		for _, e := range s.Endpoints {
			servers = append(servers, e.Addresses...)
		}
	}

	peers = slices.Clone(peers)
	for i, p := range peers {
		peers[i].CheckAddress = func(a netip.Addr) error {
			if slices.Contains(servers, a.String()) {
				return fmt.Errorf("%s is an API server of this cluster", a)
			}
			return p.CheckAddress(a)
		}
	}
	return peers
}

func (p *Peer) name() string { return p.Peer.Name }

func (p *Peer) owners() []metav1.OwnerReference { return p.Peer.CopyMeta("").OwnerReferences }

// Plan has all objects of one purpose that should exist.
type Plan struct {
	Slices     []*discoveryv1.EndpointSlice
	Services   []*corev1.Service
	Imports    []*mcs.ServiceImport
	Conditions map[Key][]metav1.Condition   // of the ServiceExports; they have no times
	Refused    map[string][]meshapi.Refusal // by peer
}

// Key names an object in a namespace.
type Key = types.NamespacedName

// KeyOf returns the key of an object.
func KeyOf(o metav1.Object) Key { return Key{Namespace: o.GetNamespace(), Name: o.GetName()} }

func (p *Plan) refuse(peer *Peer, kind string, key Key, why error) {
	if p.Refused == nil {
		p.Refused = map[string][]meshapi.Refusal{}
	}
	p.Refused[peer.name()] = append(p.Refused[peer.name()], meshapi.Refusal{Kind: kind, Name: key.String(), Reason: why.Error()})
}

func byKey[T metav1.Object](all []T) map[Key]T {
	out := make(map[Key]T, len(all))
	for _, o := range all {
		out[KeyOf(o)] = o
	}
	return out
}

// originals returns the slices of a cluster's own backends by Service, sorted by name. It leaves out copies, also
// those that another product has made.
func originals(all []*discoveryv1.EndpointSlice) map[Key][]*discoveryv1.EndpointSlice {
	out := map[Key][]*discoveryv1.EndpointSlice{}
	for _, s := range all {
		if s.Labels[servicemark.Label] == "" && s.Labels[mcs.LabelSourceCluster] == "" {
			key := Key{Namespace: s.Namespace, Name: s.Labels[discoveryv1.LabelServiceName]}
			out[key] = append(out[key], s)
		}
	}

	for _, ofService := range out {
		slices.SortFunc(ofService, func(a, b *discoveryv1.EndpointSlice) int { return cmp.Compare(a.Name, b.Name) })
	}
	return out
}

// copiesOf returns the present copies of a peer's slices by their Service, which a label names.
func copiesOf(peer *Peer, all []*discoveryv1.EndpointSlice, purpose, label string) map[Key][]*discoveryv1.EndpointSlice {
	out := map[Key][]*discoveryv1.EndpointSlice{}
	for _, s := range all {
		if s.Labels[servicemark.Label] == purpose && s.Labels[meshapi.PeerLabel] == peer.name() {
			key := Key{Namespace: s.Namespace, Name: s.Labels[label]}
			out[key] = append(out[key], s)
		}
	}
	return out
}

// nameWithHash returns a DNS label that begins with a name, and differs for different parts.
func nameWithHash(name string, parts ...string) string {
	const hashBytes, room = 5, 63 - 1 - 2*5
	sum := sha256.Sum256([]byte(name + "/" + strings.Join(parts, "/")))
	return name[:min(len(name), room)] + "-" + hex.EncodeToString(sum[:hashBytes])
}

func valueOf[T any](p *T) (v T) {
	if p != nil {
		v = *p
	}
	return v
}
