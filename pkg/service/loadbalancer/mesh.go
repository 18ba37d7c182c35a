package loadbalancer

import (
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/mesh/servicemark"
	"github.com/weirnet/weir/pkg/workload"
)

// SetProvedPaths says which backends of peers this node reaches. The others are the last resort; nil: it reaches all.
func (p *Planner) SetProvedPaths(proved func(netip.Addr) bool) {
	p.proved = proved
	p.invalidateShared()
}

// SetOutdatedPeers names the peers whose import has stopped. Their backends may be gone, so they wait for all others.
func (p *Planner) SetOutdatedPeers(names []string) {
	if !slices.Equal(names, p.outdated) {
		p.outdated = names
		p.invalidateShared()
	}
}

func (p *Planner) invalidateShared() {
	for _, e := range p.services {
		if slices.ContainsFunc(e.source.Slices, isOfPeer) {
			p.dirty[e] = true
		}
	}
}

func isOfPeer(s *workload.EndpointSlice) bool { return s.Peer != "" }

// chooseInMesh keeps the candidates that this node reaches, and promotes those on standby if none of the rest is ready.
// The operator does the same for other readers, but later, only while it runs, and by the paths of its own node.
func (cs candidates) chooseInMesh() {
	proved := func(c candidate) bool { return !c.unproved }
	if cs.some(proved) {
		cs.keep(proved, "its node does not answer the probes of this one")
	}

	if cs.some(func(c candidate) bool { return c.ready() && !c.outdated }) {
		cs.keep(func(c candidate) bool { return !c.outdated }, "its cluster is no longer imported, and others are ready")
	}
	if cs.some(candidate.ready) {
		cs.keep(func(c candidate) bool { return !c.Standby }, "it is on standby while others are ready")
	}
	for i, c := range cs {
		if c.Standby {
			cs[i].Condition = workload.Ready
		}
	}
}

// exportedBy returns the key of the Service that this cluster may export to an import; empty: s is no import.
func exportedBy(s *workload.Service) string {
	if s.Labels[servicemark.Label] != servicemark.ClusterSet {
		return ""
	}
	return s.Namespace + "/" + s.Labels[servicemark.ImportLabel]
}

// slicesOf returns the slices for a port. An import gets this cluster's backends from the exported Service itself,
// because their copies change only while an operator runs.
func (p *planner) slicesOf(s *Service, port workload.ServicePort) []*workload.EndpointSlice {
	isOwnCopy := func(slice *workload.EndpointSlice) bool {
		_, servesPort := workload.PortNumber(slice.Ports, port.Name, port.Proto)
		return slice.OfMesh && !isOfPeer(slice) && servesPort
	}
	exported := p.services[exportedBy(s.Service)]
	if exported == nil || !slices.ContainsFunc(s.Slices, isOwnCopy) {
		return s.Slices
	}

	all := slices.DeleteFunc(slices.Clone(s.Slices), isOwnCopy)
	for _, slice := range exported.source.Slices {
		if !slice.OfMesh {
			all = append(all, slice)
		}
	}
	return all
}
