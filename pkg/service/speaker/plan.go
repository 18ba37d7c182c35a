package speaker

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/weirnet/weir/pkg/service/lbconfig"
)

// Plan is what the objects ask of one node's speaker. It is stored as JSON.
type Plan struct {
	Nodes     map[string][]netip.Addr `json:"nodes"`
	Addresses map[netip.Addr]*Address `json:"addresses"`
	Policies  map[string]L2Policy     `json:"policies"` // by name
	Sessions  []Session               `json:"sessions"`
	Pending   map[string]string       `json:"pending"` // why a Service has no address, by NAMESPACE/NAME
	Warnings  []string                `json:"warnings"`
	Problems  []Problem               `json:"problems,omitempty"` // repeat Warnings as fields; see AllProblems
	Pools     map[string][]Range      `json:"pools,omitempty"`    // the enabled ones, by name
}

// Complete reports whether a stored plan has all addresses that it refers to.
func (p Plan) Complete() bool {
	addrs := slices.Collect(maps.Keys(p.Addresses))
	for _, s := range p.Sessions {
		addrs = append(addrs, s.Addresses...)
	}
	return !slices.ContainsFunc(addrs, func(a netip.Addr) bool { return p.Addresses[a] == nil })
}

// Address is an outside address of some Services.
type Address struct {
	Services []string `json:"services"`
	Withheld string   `json:"withheld,omitempty"` // why no node may announce it
	Only     []string `json:"only,omitempty"`     // with Local, the nodes that may; empty: all
	Policies []string `json:"policies,omitempty"` // of L2
	// NoBackend says that no node has a backend, as when the control plane has lost all other nodes.
	NoBackend bool `json:"noBackend,omitempty"`
}

// Allows reports whether the backends let a node announce the address.
func (a *Address) Allows(node string) bool {
	return a.Withheld == "" && (len(a.Only) == 0 || slices.Contains(a.Only, node))
}

// exposure is one address of one Service.
type exposure struct {
	addr   netip.Addr
	kind   string // lbconfig.LoadBalancerIP or ExternalIP
	class  string
	labels map[string]string
}

// MakePlan plans for one node.
func MakePlan(c lbconfig.Cluster, node string) Plan {
	p := Plan{
		Nodes:     map[string][]netip.Addr{},
		Addresses: map[netip.Addr]*Address{},
		Policies:  map[string]L2Policy{},
		Pending:   map[string]string{},
	}

	exposures := p.addServices(c)
	p.addPolicies(c, exposures)
	p.addPools(c)
	for _, n := range c.Nodes {
		p.Nodes[n.Name] = n.Addresses()
		if n.Name == node {
			p.addSessions(c, n.Labels, exposures)
		}
	}

	if len(p.Nodes[node]) == 0 {
		p.warn(Problem{Subject: "the speaker finds no Node " + node + " with an address", Fix: "check its --node-name"})
	}
	for _, o := range c.Objects {
		if o.Problem != "" {
			object := o.Kind.Name + " " + o.Name
			p.warn(Problem{Subject: object, Cause: o.Problem, Fix: "correct it with kubectl edit " + object})
		}
	}
	return p
}

func (p *Plan) addServices(c lbconfig.Cluster) (out []exposure) {
	users := map[netip.Addr][]*lbconfig.Service{}
	for i := range c.Services {
		s := &c.Services[i]
		labels := s.SelectorLabels()
		assigned := s.Assigned()
		add := func(kind string, addrs []netip.Addr) {
			for _, a := range addrs {
				out = append(out, exposure{addr: a, kind: kind, class: s.Spec.Class, labels: labels})
				users[a] = append(users[a], s)
			}
		}
		add(lbconfig.LoadBalancerIP, assigned)
		add(lbconfig.ExternalIP, s.External())

		if s.Spec.Type == corev1.ServiceTypeLoadBalancer && len(assigned) == 0 {
			p.Pending[s.Key()] = "it has no address yet"
			if condition := meta.FindStatusCondition(s.Status.Conditions, lbconfig.ConditionAssigned); condition != nil {
				p.Pending[s.Key()] = cmp.Or(condition.Message, p.Pending[s.Key()])
			}
		}
	}

	nodes := c.NodeAddresses()
	backends := backendNodes(c.Slices)
	for addr, services := range users {
		a := newAddress(slices.Compact(services), lbconfig.FamilyOf(addr), backends)
		if nodes[addr] != "" {
			a.Withheld = "it belongs to the node " + nodes[addr]
		}
		p.Addresses[addr] = a
	}
	return out
}

type serviceFamily struct {
	service string
	family  corev1.IPFamily
}

// backends has the nodes of the backends of each Service.
type backends struct {
	ready       map[serviceFamily][]string
	terminating map[serviceFamily][]string // and still serving
}

func backendNodes(all []lbconfig.EndpointSlice) backends {
	out := backends{map[serviceFamily][]string{}, map[serviceFamily][]string{}}
	for _, slice := range all {
		key := serviceFamily{slice.Namespace + "/" + slice.Labels[discoveryv1.LabelServiceName], slice.AddressType}
		for _, e := range slice.Endpoints {
			c := e.Conditions
			terminating := c.Terminating != nil && *c.Terminating
			switch {
			case (c.Ready == nil && !terminating) || (c.Ready != nil && *c.Ready):
				out.ready[key] = append(out.ready[key], e.NodeName)
			case terminating && (c.Serving == nil || *c.Serving):
				out.terminating[key] = append(out.terminating[key], e.NodeName)
			}
		}
	}
	return out
}

// newAddress finds the nodes that can serve all Services on an address. A Service without any
// backend does not silence the others. Terminating backends count while there is no ready one,
// so that their open connections can end.
func newAddress(services []*lbconfig.Service, family corev1.IPFamily, all backends) *Address {
	usable := all.terminating
	if slices.ContainsFunc(services, func(s *lbconfig.Service) bool { return len(all.ready[serviceFamily{s.Key(), family}]) > 0 }) {
		usable = all.ready
	}

	a := &Address{NoBackend: true}
	wanted := false  // by a Service that any node can serve
	limited := false // by a Local Service with backends
	for _, s := range services {
		nodes := usable[serviceFamily{s.Key(), family}]
		a.Services = append(a.Services, s.Key())
		a.NoBackend = a.NoBackend && len(nodes) == 0

		switch {
		case !s.IsLocal():
			wanted = true
		case len(nodes) == 0:
		case limited:
			a.Only = slices.DeleteFunc(a.Only, func(n string) bool { return !slices.Contains(nodes, n) })
		default:
			a.Only = slices.Compact(slices.Sorted(slices.Values(nodes)))
			limited = true
		}
	}

	if len(a.Only) == 0 && (limited || !wanted) {
		a.Withheld = "externalTrafficPolicy is Local, and no node has a ready backend of each Service on the address"
	}
	return a
}
