package loadbalancer

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/workload"
)

// candidate is an endpoint with its number of one port.
type candidate struct {
	workload.ServiceEndpoint
	port     uint16 // 0: it lacks the port
	unused   string
	refused  bool
	unproved bool // it is in a peer, and its node does not answer this one
	outdated bool // it is in a peer whose import has stopped
}

type candidates []candidate

// keep gives a reason to the candidates in use for which ok is false.
func (cs candidates) keep(ok func(candidate) bool, reason string) {
	for i, c := range cs {
		if c.unused == "" && !ok(c) {
			cs[i].unused = reason
		}
	}
}

// some reports whether ok is true for a candidate in use.
func (cs candidates) some(ok func(candidate) bool) bool {
	return slices.ContainsFunc(cs, func(c candidate) bool { return c.unused == "" && ok(c) })
}

func (cs candidates) allRefused() bool {
	return len(cs) > 0 && !slices.ContainsFunc(cs, func(c candidate) bool { return !c.refused })
}

// followHints keeps the candidates whose hints have the name. Hints count only if all
// candidates have some and one of them fits; it reports whether they did.
func (cs candidates) followHints(hints func(candidate) []string, name, reason string) bool {
	fits := func(c candidate) bool { return slices.Contains(hints(c), name) }
	if !cs.some(fits) || cs.some(func(c candidate) bool { return len(hints(c)) == 0 }) {
		return false
	}
	cs.keep(fits, reason)
	return true
}

// candidates returns the endpoints of one family for a port, sorted.
func (p *planner) candidates(s *Service, port workload.ServicePort, ipv4 bool) candidates {
	cs, name := p.inSlices(s, port), port.Name
	if len(s.Slices) == 0 {
		cs, name = p.selected(s, port), port.Target.Name
	}
	cs = slices.DeleteFunc(cs, func(c candidate) bool { return c.Addr.Is4() != ipv4 })
	// While an endpoint moves between slices, both have it. The better condition counts.
	slices.SortFunc(cs, func(a, b candidate) int {
		return cmp.Or(a.Addr.Compare(b.Addr), cmp.Compare(a.port, b.port), cmp.Compare(a.Condition, b.Condition),
			cmp.Compare(b.Pod, a.Pod), cmp.Compare(b.Node, a.Node), slices.Compare(a.ForNodes, b.ForNodes), slices.Compare(a.ForZones, b.ForZones))
	})
	cs = slices.CompactFunc(cs, func(a, b candidate) bool { return a.Addr == b.Addr && a.port == b.port })
	for i, c := range cs {
		why := p.badBackend(c.Addr)
		if p.Full && p.isTunnel(port.Proto, c.port) {
			p.asked = append(p.asked, c.Addr)
			if p.nodeAt.has(c.Addr) || !p.forPods(c.Addr) { // the packets would have a node's source
				why = "has the port of the tunnel"
			}
		}
		if why != "" {
			cs[i].unused, cs[i].refused = "refused: it "+why, true
			s.refusef("the backend %s is %s", c.Addr, cs[i].unused)
		} else if c.port == 0 {
			cs[i].unused = fmt.Sprintf("it has no %s port named %q", port.Proto, name)
		}
	}
	return cs
}

func (c candidate) ready() bool { return c.Condition == workload.Ready }

func (c candidate) preferred() bool { return c.Preferred }

const terminating = "it is terminating"

// Draining returns the backends that get no new connections only because they are terminating, as if they were in use.
func (bs Backends) Draining() (out Backends) {
	for _, b := range bs {
		if b.Unused == terminating {
			out = append(out, Backend{Addr: b.Addr, Pod: b.Pod})
		}
	}
	return out
}

// narrow applies the traffic policy of a field, the conditions, the paths and affinity for peers and the hints, in this order.
func (p *planner) narrow(all candidates, localOnly bool, field string) Backends {
	return p.narrowOn(p.Node, all, localOnly, field)
}

// narrowOn is narrow with another node as the local one.
func (p *planner) narrowOn(node string, all candidates, localOnly bool, field string) Backends {
	cs := slices.Clone(all)
	if localOnly {
		cs.keep(func(c candidate) bool { return c.Node == node }, "it is not on this node, and "+field+" is Local")
	}
	cs.keep(func(c candidate) bool { return c.Condition != workload.NotReady || c.Standby }, "it is not ready")
	cs.chooseInMesh()
	if cs.some(candidate.ready) {
		cs.keep(candidate.ready, terminating)
		if cs.some(candidate.preferred) {
			cs.keep(candidate.preferred, "it is in this cluster, and the Service's affinity is remote")
		}
		if !localOnly && !cs.followHints(func(c candidate) []string { return c.ForNodes }, p.Node, "it serves other nodes") {
			cs.followHints(func(c candidate) []string { return c.ForZones }, p.zones[p.Node], "it serves other zones")
		}
	}
	out := make(Backends, len(cs))
	for i, c := range cs {
		out[i] = Backend{netip.AddrPortFrom(c.Addr, c.port), c.Pod, c.unused}
	}
	return out
}

// badBackend says why a Service may not lead to an address; empty: it may.
func (p *planner) badBackend(a netip.Addr) string {
	if p.serviceBlocks[blockOf(a)] {
		p.asked = append(p.asked, a)
	}
	if owner := p.serviceAt[a]; owner != "" {
		return "is the cluster IP of Service " + owner
	}
	return workload.NoHostAddress(a)
}

// blockOf returns the block of an address. The cluster IPs of a cluster fill only a few blocks.
func blockOf(a netip.Addr) netip.Prefix {
	return netip.PrefixFrom(a, a.BitLen()/2).Masked()
}

// inSlices returns the endpoints of the slices. Their ports count, not the targetPort.
func (p *planner) inSlices(s *Service, port workload.ServicePort) (out candidates) {
	for _, slice := range p.slicesOf(s, port) {
		if slice.Problem != "" {
			s.refusef("%s", slice.Problem)
		}
		number, _ := workload.PortNumber(slice.Ports, port.Name, port.Proto)
		outdated := slices.Contains(p.outdated, slice.Peer)
		out = slices.Grow(out, len(slice.Endpoints))
		for _, e := range slice.Endpoints {
			unproved := isOfPeer(slice) && p.proved != nil && !p.proved(e.Addr)
			out = append(out, candidate{ServiceEndpoint: e, port: number, unproved: unproved, outdated: outdated})
		}
	}
	return out
}

// selected returns the endpoints that Kubernetes would write into the slices of a Service.
func (p *planner) selected(s *Service, port workload.ServicePort) (out candidates) {
	for pod := range p.podsIn[s.Namespace] {
		if !s.Selects(pod.Labels) {
			continue
		}
		c := candidate{ServiceEndpoint: workload.ServiceEndpoint{Pod: pod.Key(), Node: pod.Node, Condition: pod.Condition}}
		c.port, _ = port.TargetIn(pod.NamedPorts)
		if s.PublishNotReady {
			c.Condition = workload.Ready
		}
		if s.PreferNode {
			c.ForNodes = []string{pod.Node}
		}
		if zone := p.zones[pod.Node]; s.PreferZone && zone != "" {
			c.ForZones = []string{zone}
		}
		for _, c.Addr = range pod.IPs {
			out = append(out, c)
		}
	}
	return out
}
