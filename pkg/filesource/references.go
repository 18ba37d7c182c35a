package filesource

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"

	"github.com/weirnet/weir/pkg/policy/api"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/workload"
)

func (c *contents) addGroup(d k8s.Document) error {
	g, err := d.CIDRGroup()
	if err != nil {
		return err
	}
	c.groups = append(c.groups, g)
	return c.note(d, groupID(g))
}

func (c *contents) addService(d k8s.Document) error {
	var v corev1.Service
	if err := d.Decode(&v); err != nil {
		return err
	}
	if err := named(d, &v.ObjectMeta); err != nil {
		return err
	}
	s := &workload.Service{Namespace: v.Namespace, Name: v.Name, UID: string(v.UID), Labels: v.Labels, Selector: v.Spec.Selector}
	if v.Spec.Type == corev1.ServiceTypeExternalName {
		s.Selector = nil // ignored, as the Kubernetes API says
		s.ExternalName = v.Spec.ExternalName
	}
	s.Headless = v.Spec.ClusterIP == corev1.ClusterIPNone || slices.Contains(v.Spec.ClusterIPs, corev1.ClusterIPNone)
	balancing, err := balancingOf(d, &v)
	balancing.Invalid = c.tolerate(d, serviceID(s), err)
	s.Balancing = balancing
	ports, err := servicePorts(d, v.Spec.Ports)
	s.Ports, s.Problem = ports, c.tolerate(d, serviceID(s), err)
	c.services = append(c.services, s)
	return c.note(d, serviceID(s))
}

// addSlice takes every address, ready or not, so that the policy of a connection does not
// change while its backend terminates.
func (c *contents) addSlice(d k8s.Document) error {
	var v discoveryv1.EndpointSlice
	if err := d.Decode(&v); err != nil {
		return err
	}
	if err := named(d, &v.ObjectMeta); err != nil {
		return err
	}
	s := &workload.EndpointSlice{Namespace: v.Namespace, Name: v.Name, Service: v.Labels[discoveryv1.LabelServiceName]}
	switch v.AddressType {
	case discoveryv1.AddressTypeFQDN:
		v.Endpoints = nil
	case discoveryv1.AddressTypeIPv4, discoveryv1.AddressTypeIPv6:
	default:
		return problem(d, "addressType", fmt.Sprintf("%q is not known; give IPv4, IPv6 or FQDN", v.AddressType))
	}
	for i, e := range v.Endpoints {
		for j, text := range e.Addresses {
			a, err := netip.ParseAddr(text)
			if err != nil || a.Zone() != "" || a.Is4() != (v.AddressType == discoveryv1.AddressTypeIPv4) {
				return problem(d, fmt.Sprintf("endpoints[%d].addresses[%d]", i, j), fmt.Sprintf("%q is not an %s address", text, v.AddressType))
			}
			s.Addresses = append(s.Addresses, a.Unmap())
			if _, headless := v.Labels[corev1.IsHeadlessService]; j == 0 && !headless { // kube-proxy ignores such slices too
				s.Endpoints = append(s.Endpoints, endpointOf(e, v.Namespace, a.Unmap()))
			}
		}
	}
	ports, err := slicePorts(d, v.Ports)
	s.Ports, s.Problem = ports, c.tolerate(d, sliceID(s), err)
	c.slices = append(c.slices, s)
	return c.note(d, sliceID(s))
}

func groupID(g *workload.CIDRGroup) string     { return api.KindCIDRGroup + "/" + g.Name }
func serviceID(s *workload.Service) string     { return k8s.KindService + "/" + s.Namespace + "/" + s.Name }
func sliceID(s *workload.EndpointSlice) string { return "EndpointSlice/" + s.Namespace + "/" + s.Name }
func serviceKey(ns, name string) string        { return ns + "/" + name }

// apiServer is the service whose endpoints are the cluster's API server; the
// server itself keeps them.
const apiServer = workload.APIServerService

// nodes returns the rows of the nodes, and one row for the API server, whose name no Node
// can have.
func (s *Snapshot) nodes() map[string]*workload.Node {
	if len(s.APIServer) == 0 {
		return s.Nodes
	}
	out := maps.Clone(s.Nodes)
	out[apiServer] = &workload.Node{Name: apiServer, Addresses: s.APIServer, APIServer: true}
	return out
}

// collector gathers from the files the objects to which policies can refer.
type collector struct {
	refs      *k8s.References
	addresses map[string][]netip.Addr              // by service
	slices    map[string][]*workload.EndpointSlice // by service
	server    Place                                // of an EndpointSlice of the API server
}

func newCollector() *collector {
	return &collector{addresses: map[string][]netip.Addr{}, slices: map[string][]*workload.EndpointSlice{}, refs: &k8s.References{
		Groups: map[string]*workload.CIDRGroup{}, Services: map[string]*workload.Service{}, Nodes: map[string]*workload.Node{}}}
}

// take adds a file's objects, except those that count from another file, and reports
// addresses that no host can have.
func (r *collector) take(file string, c *contents, taken map[string]bool) (problems []source.Problem) {
	for _, g := range c.groups {
		if !taken[groupID(g)] {
			r.refs.Groups[g.Name] = g
		}
	}
	for _, s := range c.services {
		if !taken[serviceID(s)] {
			r.refs.Services[serviceKey(s.Namespace, s.Name)] = s
		}
	}
	for _, s := range c.slices {
		if !taken[sliceID(s)] && s.Service != "" {
			key, at := serviceKey(s.Namespace, s.Service), Place{file, c.lines[sliceID(s)]}
			if key == apiServer {
				r.server = at
			}
			usable := *s
			usable.Addresses = keep(s.Addresses, func(a netip.Addr) bool {
				why := workload.NoHostAddress(a)
				if why != "" {
					problems = append(problems, foreign(at, fieldEndpoints, a, why, "service", "EndpointSlice "+serviceKey(s.Namespace, s.Name)))
				}
				return why == ""
			})
			r.addresses[key] = append(r.addresses[key], usable.Addresses...)
			r.slices[key] = append(r.slices[key], &usable)
		}
	}
	return problems
}

// all returns everything, nodes too.
func (r *collector) all(nodes map[string]*workload.Node) *k8s.References {
	for key, as := range r.addresses {
		slices.SortFunc(as, netip.Addr.Compare)
		as = slices.Compact(as)
		r.addresses[key] = as
		if s := r.refs.Services[key]; s != nil {
			with := *s
			with.Addresses, with.Slices = as, r.slices[key]
			r.refs.Services[key] = &with
		}
	}
	maps.Copy(r.refs.Nodes, nodes)
	return r.refs
}

// translate puts the policies into the snapshot. A policy with references is translated
// again if its text or the objects that it refers to have changed since the last merge.
func (m *merger) translate(s *Snapshot, policies map[string]*translated) {
	stale := s.References.Stale(m.references)
	last := m.traced
	m.references, m.traced, m.warned = s.References, map[string]*translated{}, map[string][]source.Problem{}
	for id, p := range policies {
		if was := last[id]; was != nil && was.object.Value == p.object.Value && !stale(p.Uses) {
			p = was
		} else if len(p.Uses) > 0 {
			p = m.translateAgain(id, p)
		}
		m.put(s, id, p)
	}
}

// translateAgain translates a policy with the objects that it refers to.
func (m *merger) translateAgain(id string, p *translated) *translated {
	tr, err := k8s.TranslateTraced(p.object, m.options.translation(m.references))
	if err != nil { // cannot happen: the policy was valid without references, so it is with them
		m.warned[id] = ProblemsOf(err, p.object.File)
		return p
	}
	return m.options.translated(p.object, tr)
}

// put puts a translated policy into the snapshot.
func (m *merger) put(s *Snapshot, id string, p *translated) {
	if len(p.Uses) > 0 {
		m.traced[id] = p
	}
	s.Policies[id] = p.Policies
	if len(p.keys) > 0 {
		s.keys[id] = p.keys
	}
	if ws := warningsOf(p.Translation); len(ws) > 0 {
		m.warned[id] = append(m.warned[id], ws...)
	}
}

// warnings returns the warnings about all objects, sorted by their ids.
func (m *merger) warnings() (out []source.Problem) {
	for _, id := range slices.Sorted(maps.Keys(m.warned)) {
		out = append(out, m.warned[id]...)
	}
	return out
}

// warningsOf returns warnings about references to unknown objects.
func warningsOf(tr k8s.Translation) []source.Problem {
	var out []source.Problem
	for _, m := range tr.Missing {
		p := problemOf(m, m.File)
		p.Warning = true
		out = append(out, p)
	}
	return out
}
