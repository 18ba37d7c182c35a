package loadbalancer

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/workload"
)

// proxyName is the label by which a Service chooses another implementation than the cluster's own.
const proxyName = "service.kubernetes.io/service-proxy-name"

// Permissions are the administrator's settings that give the authors of Services more room.
type Permissions struct {
	NodePortAddresses  []netip.Prefix // addresses of this node that serve node ports, beside those of its object
	ExternalIPsOnNodes []netip.Prefix // addresses of nodes that may be external IPs
	OpenNodePorts      bool           // source ranges do not apply to node ports
	DirectForwarding   bool           // the default of Outside.Direct
}

// Cluster is the input of Plan.
type Cluster struct {
	Node     string         // name of the node that the plan is for
	Own      []netip.Addr   // its addresses, beside those in Nodes
	Pools    []netip.Prefix // of its pods, beside the prefixes in Nodes
	Ranges   []netip.Prefix // of cluster IPs, beside those that an API server has allocated; none: no Service gets a frontend
	Full     bool           // Weir also serves node ports, load balancers, external IPs and host ports
	Tunnel   uint16         // its UDP port; 0: there is none
	Nodes    []*workload.Node
	Pods     []*workload.Pod // those that run, with their nodes and addresses
	Services []*workload.Service
	Permit   Permissions
	Announce bool // plans get Announcements

	EncryptionPort uint16 // it and the next one carry the encrypted tunnel; 0: there is none
	EgressPort     uint16 // of the tunnel to egress gateways; 0: there is none

	// Owns reports whether the Service with this namespace/name has a frontend already; nil: none has.
	Owns func(service string, f workload.Frontend) bool
}

// Service is the plan of one Service.
type Service struct {
	*workload.Service
	Frontends []Frontend // by kind, address and port; the cluster IPs come first
	// Exposed are its load balancers, external IPs and node ports for the pods of this node, in every mode. A node
	// port is here once for each family; see workload.Frontend.AtAnyNode. Without kube-proxy, one with
	// externalTrafficPolicy Local is here for this node and for each other one with a backend instead.
	Exposed  []Frontend
	Health   *Health  // nil: it has no health check
	OfPod    bool     // it is no Service, but the host ports of a pod
	Note     string   // why it needs no frontend; empty: it needs some
	Problems []string // parts that are not in force, each with its reason
	Refusals []string // those of Problems that cut traffic or hide it from policy
	Notices  []string // differences from kube-proxy that may be harmless, each with its remedy

	Forwarding string // how far direct forwarding holds; empty: nobody has asked for it

	SourceRanges []netip.Prefix // of the outside clients that may connect; empty: the Service has no ranges

	Routed []netip.Addr // its load balancers and external IPs, if kube-proxy serves them

	Announcements []Announcement // one for each load balancer address
}

// Frontend is one port on one address.
type Frontend struct {
	workload.Frontend
	Kind     Kind
	Name     string   // of the port
	Backends Backends // for the pods and processes of this node
	Outside  *Outside // nil: it serves no other clients

	Clients []netip.Prefix // in Service.Exposed: as in Outside, for pods
}

// IsGuarded reports whether the source ranges of an exposed frontend exclude any pods.
func (f Frontend) IsGuarded() bool {
	return f.Clients != nil && !slices.ContainsFunc(f.Clients, func(p netip.Prefix) bool { return p.Bits() == 0 })
}

// Backends are sorted by address and port, each once.
type Backends []Backend

// Backend is a possible destination of a frontend.
type Backend struct {
	Addr   netip.AddrPort // the port is 0 if the backend lacks it
	Pod    string         // namespace/name; empty: not known
	Unused string         // why it gets no new connections; empty: it gets them
}

// Used returns the backends that get new connections.
func (bs Backends) Used() (out []netip.AddrPort) {
	for i, b := range bs {
		if b.Unused == "" {
			out = append(slices.Grow(out, len(bs)-i), b.Addr)
		}
	}
	return out
}

// planner is a Cluster with indexes instead of its objects.
type planner struct {
	Cluster
	services  map[string]*entry // by namespace/name
	zones     map[string]string // by node
	nodeAt    counter[netip.Addr]
	podsAt    counter[netip.Addr]
	podsIn    map[string]counter[*workload.Pod] // by namespace
	pools     counter[netip.Prefix]             // of all nodes
	poolBits  counter[int]                      // their lengths
	serviceAt map[netip.Addr]string             // the Service that got a cluster IP
	allocated counter[netip.Addr]               // cluster IPs from an API server
	apiServer map[workload.Frontend]bool        // its endpoints
	peerPods  []netip.Prefix                    // of the other clusters of a mesh
	proved    func(netip.Addr) bool             // see SetProvedPaths
	outdated  []string                          // see SetOutdatedPeers
	listed    []netip.Addr                      // in the object of this node

	addressesOf map[string][]netip.Addr // by node

	// serviceBlocks has each block in which a Service has ever got a cluster IP. A backend elsewhere
	// cannot be one, so it needs no place in Planner.users. That is true of nearly all backends.
	serviceBlocks map[netip.Prefix]bool

	asked []netip.Addr // the backends whose owners the present plan depends on
}

// Plan returns the plans of all Services, sorted by namespace and name, and then those of host
// ports. Of two Services with the same cluster IP, the one that has it already keeps it; otherwise the first one gets it.
func Plan(c Cluster) []Service {
	changes := NewPlanner(c).Update()
	slices.SortFunc(changes, func(a, b Change) int { return Compare(a.New, b.New) })
	out := make([]Service, len(changes))
	for i, change := range changes {
		out[i] = *change.New
	}
	return out
}

// owns reports whether one of the Service's ports is in force on an address.
func (p *planner) owns(s *workload.Service, a netip.Addr) bool {
	return p.Owns != nil && slices.ContainsFunc(s.Ports, func(port workload.ServicePort) bool {
		return p.Owns(s.Key(), workload.Frontend{Addr: netip.AddrPortFrom(a, port.Port), Proto: port.Proto})
	})
}

// badClusterIP says why a Service cannot have an address; empty: it can.
func (p *planner) badClusterIP(s *workload.Service, a netip.Addr) string {
	switch owner := p.serviceAt[a]; {
	case p.nodeAt.has(a):
		return "is the address of a node"
	case p.forPods(a):
		return "is an address for pods"
	case owner != "" && owner != s.Key():
		return "belongs to Service " + owner
	}
	why := workload.NoHostAddress(a)
	if why == "" && !s.FromAPIServer && !within(p.Ranges, a) {
		return "is outside the agent's service-cidrs"
	}
	return why
}

func (p *planner) inPools(a netip.Addr) bool {
	for bits := range p.poolBits {
		if prefix, err := a.Prefix(bits); err == nil && p.pools.has(prefix) {
			return true
		}
	}
	return false
}

func (p *planner) forPods(a netip.Addr) bool { return p.podsAt.has(a) || p.inPools(a) }

func (p *planner) forServices(a netip.Addr) bool { return p.allocated.has(a) || within(p.Ranges, a) }

// hasKubeProxy reports whether kube-proxy serves the parts of a Service that get no frontend.
func (p *planner) hasKubeProxy(s *Service) bool { return s.FromAPIServer && !p.Full }

func within(prefixes []netip.Prefix, a netip.Addr) bool {
	return slices.ContainsFunc(prefixes, func(p netip.Prefix) bool { return p.Contains(a) })
}

// Problemf adds a problem, unless the Service has it already.
func (s *Service) Problemf(format string, args ...any) {
	appendOnce(&s.Problems, fmt.Sprintf(format, args...))
}

// refusef adds a problem that is also a refusal.
func (s *Service) refusef(format string, args ...any) {
	s.Problemf(format, args...)
	appendOnce(&s.Refusals, fmt.Sprintf(format, args...))
}

func appendOnce(list *[]string, text string) {
	if !slices.Contains(*list, text) {
		*list = append(*list, text)
	}
}

func (p *planner) fill(s *Service) {
	if len(p.Ranges) == 0 {
		s.Note = "the agent balances no Services, because its setting service-cidrs is empty"
		return
	}
	for _, field := range s.Unsupported {
		s.Problemf("%s is not supported and has no effect", field)
	}
	if _, other := s.Labels[proxyName]; other {
		s.Note = "it has the label " + proxyName + ", so another proxy serves it"
		return
	}
	if s.Exposure != nil && !p.Full && !p.hasKubeProxy(s) {
		s.Problemf("node ports, load balancers and externalIPs need kube-proxy, or --kube-proxy-replacement=full")
	}
	switch {
	case s.Problem != "" || s.Invalid != "":
		s.refusef("%s", cmp.Or(s.Problem, s.Invalid))
	case s.ExternalName != "":
		s.Note = "it is a DNS alias of " + s.ExternalName
	case s.Headless:
		s.Note = "it is headless: clients connect to its pods directly"
	case len(s.ClusterIPs) == 0:
		s.Note = "it has no spec.clusterIP, and Weir assigns none"
	case len(s.Ports) == 0:
		s.Problemf("spec.ports is empty")
	default:
		for _, a := range s.ClusterIPs {
			if s.FromAPIServer && slices.Contains(p.Own, a) && !slices.Contains(p.listed, a) {
				appendOnce(&s.Notices, fmt.Sprintf("a device of the node has the cluster IP %s, as for a DNS cache, so Weir leaves it to the node; egress policies must allow the entity host, or for DNS all backends", a))
			} else if why := p.badClusterIP(s.Service, a); why != "" {
				s.refusef("the cluster IP %s is refused: it %s", a, why)
			} else {
				p.addFrontends(s, a)
			}
		}
		if s.Exposure != nil && p.hasKubeProxy(s) {
			s.Routed = slices.DeleteFunc(slices.Concat(s.Exposure.LoadBalancers, s.Exposure.ExternalIPs), func(a netip.Addr) bool {
				return p.nodeAt.has(a) || p.forPods(a) || p.forServices(a) || workload.NoHostAddress(a) != ""
			})
		}
	}
}

func (p *planner) addFrontends(s *Service, a netip.Addr) {
	for i, port := range s.Ports {
		at := workload.Frontend{Addr: netip.AddrPortFrom(a, port.Port), Proto: port.Proto}
		cs := p.candidates(s, port, a.Is4())
		f := Frontend{Frontend: at, Name: port.Name, Backends: p.narrow(cs, s.LocalOnly, "internalTrafficPolicy")}
		switch {
		case p.hasKubeProxy(s) && cs.allRefused(): // one refused backend must not hide the others from egress policy
			s.refusef("%s is left to kube-proxy, so egress policies see that address instead of a backend", at)
		case f.changesSCTPPort():
			s.refusef("spec.ports[%d] is not balanced by Weir, which cannot change the port of an SCTP packet; make port and targetPort equal", i)
		case hasFrontend(s.Frontends, at):
			s.Problemf("spec.ports[%d] repeats an earlier port and has no effect", i)
		default:
			s.Frontends = append(s.Frontends, f)
		}
	}
}
