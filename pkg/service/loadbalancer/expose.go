package loadbalancer

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/pkg/workload"
)

// Kind says where the address of a frontend comes from.
type Kind uint8

// The kinds. If two frontends ask for the same address and port, the earlier kind gets them.
const (
	ClusterIP Kind = iota
	NodePort
	LoadBalancer
	HostPort
	ExternalIP
)

// String prints the name of the constant.
func (k Kind) String() string {
	return [...]string{"ClusterIP", "NodePort", "LoadBalancer", "HostPort", "ExternalIP"}[k]
}

// Outside says how a frontend serves the clients whose packets come by a device of the node.
type Outside struct {
	Backends  Backends
	Clients   []netip.Prefix // of the frontend's family; only these may connect
	LocalOnly bool           // the load balancer is expected to avoid a node without backends
	Direct    bool           // requests go to the node of their backend untranslated, if it shares their link
}

// Health is the answer to the health check of a load balancer.
type Health struct {
	Port  uint16
	Ready int // backends on this node
}

var localhost = netip.AddrFrom4([4]byte{127, 0, 0, 1})

// wish is a frontend that a Service asks for.
type wish struct {
	Frontend
	of    *Service
	entry *entry // set in Planner.wishes

	onlyForPods bool // another node serves the other clients
}

// winner returns the wish that gets an address and port: by kind, then that of its present owner, then the first.
func (p *planner) winner(rivals []wish) wish {
	owns := func(w wish) bool { return p.Owns != nil && p.Owns(w.of.Key(), w.Frontend.Frontend) }
	return slices.MinFunc(rivals, func(a, b wish) int {
		switch {
		case a.Kind != b.Kind:
			return cmp.Compare(a.Kind, b.Kind)
		case owns(a) == owns(b):
			return Compare(a.of, b.of)
		case owns(a):
			return -1
		}
		return 1
	})
}

// grantWish adds a frontend to s, which is a copy of the plan that wishes for it, or the reason against it.
func (p *planner) grantWish(s *Service, w, winner wish) {
	at := w.Frontend.Frontend
	wins := winner.of == w.of && winner.Kind == w.Kind

	switch {
	case !p.Full || w.onlyForPods: // whoever serves the outside clients reports a conflict
		if wins && (!p.Full || !p.isTunnel(at.Proto, at.Addr.Port())) {
			s.expose(w.Frontend)
		}
	case p.nodeAt.has(at.Addr.Addr()) && p.isTunnel(at.Proto, at.Addr.Port()):
		s.refusef("%s is refused: it is the port of the tunnel", at)
	case w.Kind == ExternalIP && p.apiServer[at]: // the agent could never learn that the Service is gone
		s.refusef("%s is refused: it is the port of the API server", at)
	case w.Kind == HostPort && winner.Kind == LoadBalancer: // some load balancers are made of such host ports
		s.Problemf("%s is refused: it belongs to %s", at, winner.of.Key())
	case winner.of != w.of:
		s.refusef("%s is refused: it belongs to %s", at, winner.of.Key())
	case wins && !hasFrontend(s.Frontends, at):
		s.Frontends = append(s.Frontends, w.Frontend)
		isLocalPort := w.Kind == NodePort && w.Outside != nil && w.Outside.LocalOnly // it is not listed for any node
		if w.Kind == LoadBalancer || w.Kind == ExternalIP || isLocalPort {
			s.expose(w.Frontend)
		}
	}
}

func hasFrontend(list []Frontend, at workload.Frontend) bool {
	return slices.ContainsFunc(list, func(f Frontend) bool { return f.Frontend == at })
}

// expose gives a frontend to the pods. The source ranges hold for them as for outside clients.
func (s *Service) expose(f Frontend) {
	if !hasFrontend(s.Exposed, f.Frontend) {
		f.Clients, f.Outside = f.Outside.Clients, nil
		s.Exposed = append(s.Exposed, f)
	}
}

func (p *planner) isTunnel(proto types.Proto, port uint16) bool {
	return proto == types.ProtoUDP && port != 0 && (port == p.Tunnel || port == p.EgressPort || p.EncryptionPort != 0 && (port == p.EncryptionPort || port == p.EncryptionPort+1))
}

// nodeAddresses are the addresses of this node, by the ports that they serve.
type nodeAddresses struct {
	hostPorts, nodePorts []netip.Addr
	withheld             []netip.Addr // would serve node ports if the administrator permitted it
}

// portAddresses gives host ports all addresses of the node. Node ports get localhost, those of the
// Node object and the permitted ones; if the object has none, all are permitted.
func (p *planner) portAddresses() (out nodeAddresses) {
	for _, a := range slices.Concat(p.listed, p.Own) {
		listed := slices.Contains(p.listed, a)
		if workload.NoHostAddress(a) != "" || p.allocated.has(a) && !listed || slices.Contains(out.hostPorts, a) {
			continue
		}
		out.hostPorts = append(out.hostPorts, a)
		switch {
		case p.inPools(a):
		case listed || len(p.listed) == 0 || within(p.Permit.NodePortAddresses, a):
			out.nodePorts = append(out.nodePorts, a)
		default:
			out.withheld = append(out.withheld, a)
		}
	}
	out.hostPorts, out.nodePorts = append(out.hostPorts, localhost), append(out.nodePorts, localhost)
	return out
}

// nodePorts returns the wishes for the node port of w, and tells the Service whom they leave out.
// The texts name no node, so that all nodes report the same.
func (p *planner) nodePorts(w wish, cs candidates, own nodeAddresses, port uint16) []wish {
	if port == 0 {
		return nil
	}
	s, ipv4 := w.of, w.Addr.Addr().Is4()
	if slices.ContainsFunc(own.withheld, func(a netip.Addr) bool { return a.Is4() == ipv4 }) {
		appendOnce(&s.Notices, "node ports are refused on the addresses of a node that its Node object lacks; an administrator can add them to the setting nodeport-addresses")
	}
	const guarded = "node ports refuse a load balancer that connects from outside loadBalancerSourceRanges; add the network of balancer and nodes to the ranges, " +
		"or ask an administrator for the setting nodeport-ignore-source-ranges"
	switch e := s.Exposure; {
	case len(e.SourceRanges) == 0:
	case p.Permit.OpenNodePorts || !p.Full:
		w = w.forAll()
	// The balancer's addresses are not known, but it usually shares a network with the nodes.
	case e.Proxied && !slices.ContainsFunc(own.nodePorts, func(a netip.Addr) bool { return within(s.SourceRanges, a) }):
		s.refusef(guarded)
	default:
		appendOnce(&s.Notices, guarded)
	}

	here := w.on(NodePort, own.nodePorts, ipv4, port)
	w.onlyForPods = true
	if p.Full && w.Outside.LocalOnly {
		return append(here, p.atBackendNodes(w, cs, port)...)
	}
	return append(here, w.on(NodePort, []netip.Addr{w.AtAnyNode().Addr.Addr()}, ipv4, port)...)
}

// addressesOfNodes stands in planner.asked for the addresses of all nodes.
var addressesOfNodes netip.Addr

// atBackendNodes returns the wishes for a node port with externalTrafficPolicy Local on other nodes. A pod is an
// outside client there, so it gets only the backends of the node that it calls. A node without any drops its packets.
func (p *planner) atBackendNodes(w wish, cs candidates, port uint16) (out []wish) {
	p.asked = append(p.asked, addressesOfNodes)
	byNode := map[string]candidates{}
	for _, c := range cs {
		byNode[c.Node] = append(byNode[c.Node], c)
	}
	delete(byNode, p.Node)

	for _, node := range slices.Sorted(maps.Keys(byNode)) {
		addresses := slices.DeleteFunc(slices.Clone(p.addressesOf[node]), func(a netip.Addr) bool { return workload.NoHostAddress(a) != "" })
		w.Backends = p.narrowOn(node, byNode[node], true, "externalTrafficPolicy")
		out = append(out, w.on(NodePort, addresses, w.Addr.Addr().Is4(), port)...)
	}
	return out
}

// forAll returns the wish without source ranges.
func (w wish) forAll() wish {
	w.Outside = new(*w.Outside)
	w.Outside.Clients = ofFamily(everybody, w.Addr.Addr().Is4())
	return w
}

// on returns the wishes for a port on those addresses that have the family.
func (w wish) on(kind Kind, addresses []netip.Addr, ipv4 bool, port uint16) (out []wish) {
	for _, a := range addresses {
		one := w
		if one.Kind, one.Addr = kind, netip.AddrPortFrom(a, port); a.IsLoopback() {
			one.Outside = nil
		}
		if a.Is4() == ipv4 && port != 0 {
			out = append(out, one)
		}
	}
	return out
}

var everybody = []netip.Prefix{netip.PrefixFrom(netip.IPv4Unspecified(), 0), netip.PrefixFrom(netip.IPv6Unspecified(), 0)}

// ofFamily never returns nil.
func ofFamily(ranges []netip.Prefix, ipv4 bool) []netip.Prefix {
	return slices.DeleteFunc(append([]netip.Prefix{}, ranges...), func(r netip.Prefix) bool { return r.Addr().Is4() != ipv4 })
}

// exposures returns a Service's wishes for each port and family that has a cluster IP. It sets s.Health and s.SourceRanges.
func (p *planner) exposures(s *Service, own nodeAddresses) (out []wish) {
	e := s.Exposure
	further := slices.DeleteFunc(slices.Clone(e.ExternalIPs), func(a netip.Addr) bool { return slices.Contains(e.LoadBalancers, a) })
	balancers, external := p.usable(s, LoadBalancer, e.LoadBalancers), p.usable(s, ExternalIP, further)
	p.noteSourceRanges(s)
	clients := Clients(e, p.Full)
	ready := 0
	for _, f := range s.Frontends {
		i := slices.IndexFunc(s.Ports, func(port workload.ServicePort) bool { return port.Port == f.Addr.Port() && port.Proto == f.Proto })
		if f.Proto == types.ProtoSCTP && p.Full {
			s.refusef("spec.ports[%d] is only on the cluster IP, because Weir serves no outside clients by SCTP", i)
			continue
		}
		ipv4 := f.Addr.Addr().Is4()
		cs := p.candidates(s, s.Ports[i], ipv4)
		f.Backends = p.narrow(cs, false, "")
		f.Outside = &Outside{p.narrow(cs, e.LocalOnly, "externalTrafficPolicy"), ofFamily(clients, ipv4), e.LocalOnly, false}
		w := wish{Frontend: f, of: s}
		atExternalIPs := w
		if !p.Full { // kube-proxy checks only the clients of load balancers
			atExternalIPs = w.forAll()
		}
		wishes := slices.Concat(p.nodePorts(w, cs, own, e.NodePorts[i]), w.on(LoadBalancer, balancers, ipv4, f.Addr.Port()), atExternalIPs.on(ExternalIP, external, ipv4, f.Addr.Port()))
		if p.Full && e.NodePorts[i] == 0 && len(e.LoadBalancers)+len(e.ExternalIPs) == 0 && !s.FromAPIServer {
			s.Problemf("spec.ports[%d] has no nodePort, and Weir assigns none", i)
		}
		out = append(out, slices.DeleteFunc(wishes, func(w wish) bool { return w.changesSCTPPort() })...)
		ready = max(ready, len(slices.DeleteFunc(cs, func(c candidate) bool { return c.unused != "" || c.Node != p.Node || !c.ready() })))
	}
	if !p.Full {
		return out
	}
	p.planHandOver(s, out)
	if e.HealthPort != 0 {
		s.Health = &Health{e.HealthPort, ready}
	}
	return out
}

// changesSCTPPort reports whether the programs would have to change the port of an SCTP packet, which they cannot.
func (f Frontend) changesSCTPPort() bool {
	return f.Proto == types.ProtoSCTP && slices.ContainsFunc(f.Backends.Used(), func(b netip.AddrPort) bool { return b.Port() != f.Addr.Port() })
}

// usable returns the addresses that a Service may have beside its cluster IPs. The author of
// a Service chooses its external IPs, so these may lead the ports of a node to a pod only by permission.
// kube-proxy asks for none, and reports nothing.
func (p *planner) usable(s *Service, kind Kind, addresses []netip.Addr) []netip.Addr {
	return slices.DeleteFunc(slices.Clone(addresses), func(a netip.Addr) bool {
		why := workload.NoHostAddress(a)
		if p.forServices(a) {
			why = "is reserved for cluster IPs"
		} else if p.Full && p.nodeAt.has(a) && kind == ExternalIP && !within(p.Permit.ExternalIPsOnNodes, a) {
			why = "belongs to a node or an API server; an administrator can add it to the setting external-ips-on-nodes"
		} else if p.forPods(a) && !p.nodeAt.has(a) {
			why = "is an address for pods"
		} else if within(p.peerPods, a) {
			why = "is an address for the pods of a peer"
		}
		if why != "" && p.Full {
			s.refusef("the address %s is refused: it %s", a, why)
		}
		return why != ""
	})
}

// hostPorts returns the wishes of a pod. Its condition does not count.
func (p *planner) hostPorts(s *Service, pod *workload.Pod, own []netip.Addr) (out []wish) {
	for _, h := range pod.HostPorts {
		addresses := own
		switch {
		case h.Proto == types.ProtoSCTP:
			s.refusef("the hostPort %d has no effect, because Weir serves no outside clients by SCTP", h.Port)
			continue
		case !h.Addr.IsValid() || h.Addr.IsUnspecified():
		case h.Addr.IsLoopback() || slices.Contains(p.Own, h.Addr) || slices.Contains(own, h.Addr):
			addresses = []netip.Addr{h.Addr}
		default:
			s.refusef("the hostIP %s is refused: it is no address of this node", h.Addr)
			continue
		}
		for _, a := range pod.IPs {
			if h.Addr.IsValid() && h.Addr.Is4() != a.Is4() {
				continue
			}
			backends := Backends{{Addr: netip.AddrPortFrom(a, h.Target), Pod: pod.Key()}}
			f := Frontend{Frontend: workload.Frontend{Proto: h.Proto}, Backends: backends, Outside: &Outside{Backends: backends, Clients: ofFamily(everybody, a.Is4())}}
			out = append(out, wish{Frontend: f, of: s}.on(HostPort, addresses, a.Is4(), h.Port)...)
		}
	}
	return out
}
