package services

import (
	"net/netip"
	"slices"

	"go4.org/netipx"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/pkg/k8s/v1alpha1"
	"github.com/weirnet/weir/pkg/mesh/meshapi"
	"github.com/weirnet/weir/pkg/mesh/servicemark"
)

// Doubt tells a person why backends may fail clients although their peer answers probes.
type Doubt string

// The doubts.
const (
	AgentDown     Doubt = "their node's agent has stopped answering; check it, or after a downgrade of the peer restart weir-operator here"
	AgentOutdated Doubt = "their node does not learn of this cluster's new pods; run weir status --live in the peer"
	MTUHole       Doubt = "full packets to their node are lost; lower the setting mtu in both clusters"

	portClosed Doubt = "they are outside the pod network, and a TCP port has not answered the operator's node; open it"
	noTCPPort  Doubt = "they are outside the pod network, and have no TCP port that could prove the path"
)

// Findings are the results of asking a peer's agents and backends.
type Findings struct {
	Nodes     map[string]Doubt        // by their names in the peer
	OpenPorts map[netip.AddrPort]bool // see PortsToProve
}

// PortsToProve returns the TCP ports of a peer's copied backends outside the pod network. The probes of nodes
// say nothing about them, because a firewall sees these ports and not those of a tunnel.
func PortsToProve(peer *meshapi.WeirPeer, local []*discoveryv1.EndpointSlice) (ports []netip.AddrPort) {
	pods := setOf(v1alpha1.Prefixes(peer.Spec.PodCIDRs))
	for _, s := range local {
		if s.Labels[servicemark.Label] == "" || s.Labels[meshapi.PeerLabel] != peer.Name {
			continue
		}
		for _, e := range s.Endpoints {
			if addr, err := netip.ParseAddr(e.Addresses[0]); err == nil && !pods.Contains(addr) {
				ports = append(ports, tcpPorts(s, addr)...)
			}
		}
	}
	return ports
}

func tcpPorts(s *discoveryv1.EndpointSlice, addr netip.Addr) (ports []netip.AddrPort) {
	for _, p := range s.Ports {
		if p.Port != nil && protocolOf(p) == corev1.ProtocolTCP {
			ports = append(ports, netip.AddrPortFrom(addr, uint16(*p.Port)))
		}
	}
	return ports
}

// addressSets sorts the addresses of a peer.
type addressSets struct {
	pods, silent *netipx.IPSet
	doubted      map[Doubt]*netipx.IPSet
}

func (p *Peer) addresses() *addressSets {
	if p.sets != nil {
		return p.sets
	}

	silent := slices.Clone(p.SilentFamilies)
	doubted := map[Doubt][]netip.Prefix{}
	for _, n := range p.Nodes {
		if _, isSilent := slices.BinarySearch(p.SilentNodes, n.Spec.Node); isSilent {
			silent = append(silent, n.Spec.Prefixes()...)
		}
		if doubt := p.Findings.Nodes[n.Spec.Node]; doubt != "" {
			doubted[doubt] = append(doubted[doubt], n.Spec.Prefixes()...)
		}
	}

	p.sets = &addressSets{pods: setOf(v1alpha1.Prefixes(p.Peer.Spec.PodCIDRs)), silent: setOf(silent), doubted: map[Doubt]*netipx.IPSet{}}
	for doubt, prefixes := range doubted {
		p.sets.doubted[doubt] = setOf(prefixes)
	}
	return p.sets
}

func setOf(prefixes []netip.Prefix) *netipx.IPSet {
	var b netipx.IPSetBuilder
	for _, prefix := range prefixes {
		b.AddPrefix(prefix)
	}
	set, _ := b.IPSet() // it leaves invalid prefixes out
	return set
}

// doubtOf returns the doubt about a backend of a copy, or "".
func (p *Peer) doubtOf(s *discoveryv1.EndpointSlice, addr netip.Addr) (found Doubt) {
	sets := p.addresses()
	for doubt, set := range sets.doubted {
		if set.Contains(addr) {
			found = max(found, doubt) // a replaced node and its heir may share an address
		}
	}
	if found != "" || sets.pods.Contains(addr) {
		return found
	}

	ports := tcpPorts(s, addr)
	if len(ports) == 0 {
		return noTCPPort
	}
	if slices.ContainsFunc(ports, func(port netip.AddrPort) bool { return !p.Findings.OpenPorts[port] }) {
		return portClosed
	}
	return ""
}

// annotateDoubts names the doubts about the ready backends of a copy.
func (p *Peer) annotateDoubts(s *discoveryv1.EndpointSlice) {
	doubted := map[Doubt][]netip.Addr{}
	for _, e := range s.Endpoints {
		addr := copiedAddress(e)
		if doubt := p.doubtOf(s, addr); doubt != "" && isReady(e.Conditions) {
			doubted[doubt] = append(doubted[doubt], addr)
		}
	}
	if len(doubted) > 0 {
		metav1.SetMetaDataAnnotation(&s.ObjectMeta, servicemark.DoubtsAnnotation, toJSON(doubted))
	}
}

func copiedAddress(e discoveryv1.Endpoint) netip.Addr {
	addr, _ := netip.ParseAddr(e.Addresses[0]) // copyEndpoints has checked it
	return addr
}
