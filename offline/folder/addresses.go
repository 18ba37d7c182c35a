package folder

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/source/objects"
	"github.com/weirnet/weir/pkg/workload"
)

// claims implements objects.Claims for a whole snapshot.
type claims struct {
	nodes                    map[string]*workload.Node
	withPrefixes             []string // names of nodes, by objects.CompareNodes
	nodeAt, podAt, serviceAt map[netip.Addr]string
}

func (c claims) NodeAt(a netip.Addr) string      { return c.nodeAt[a] }
func (c claims) PodAt(a netip.Addr) string       { return c.podAt[a] }
func (c claims) ServiceAt(a netip.Addr) string   { return c.serviceAt[a] }
func (c claims) HasPrefixes() bool               { return len(c.withPrefixes) > 0 }
func (c claims) Node(name string) *workload.Node { return c.nodes[name] }

func (c claims) PrefixAt(a netip.Addr) string {
	if i := slices.IndexFunc(c.withPrefixes, func(name string) bool { return objects.InPrefixes(c.nodes[name], a) }); i >= 0 {
		return c.withPrefixes[i]
	}
	return ""
}

// dropForeign removes addresses from the objects that cannot own them, and reports each. It sets APIServer.
func (s *Snapshot) dropForeign(r *collector, o Options) (problems []source.Problem) {
	c := claims{nodes: s.Nodes, nodeAt: map[netip.Addr]string{}, podAt: map[netip.Addr]string{}, serviceAt: map[netip.Addr]string{}}
	var more []source.Problem
	for _, n := range slices.SortedFunc(maps.Values(s.Nodes), objects.CompareNodes) {
		name := n.Name
		for _, a := range n.Addresses {
			c.nodeAt[a] = cmp.Or(c.nodeAt[a], name)
		}
		s.Nodes[name], more = objects.CheckNode(s.Nodes[name], s.nodePlaces[name], c)
		problems = append(problems, more...)
		if len(s.Nodes[name].PodCIDRs) > 0 && !o.Offline { // offline, the cluster may have a plugin that ignores the prefixes
			c.withPrefixes = append(c.withPrefixes, name)
		}
	}
	claim := func(service string, addresses []netip.Addr) {
		for _, a := range addresses {
			c.serviceAt[a] = max(c.serviceAt[a], service)
		}
	}
	for key, service := range r.refs.Services {
		claim(key, objects.ServiceAddresses(service))
	}
	servers := objects.AddressesOf(r.slices[workload.APIServerService])
	claim(workload.APIServerService, servers)
	for _, hostNetwork := range []bool{false, true} { // first the pods with addresses of their own
		for _, key := range s.PodOrder {
			p := s.Pods[key]
			if p.HostNetwork != hostNetwork {
				continue
			}
			p, more = objects.CheckPod(p, s.Places[key], c, o.conversion())
			s.Pods[key], problems = p, append(problems, more...)
			for _, a := range p.IPs {
				if p.OwnsAddresses() {
					c.podAt[a] = cmp.Or(c.podAt[a], key)
				}
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(s.Nodes)) {
		s.Nodes[name], more = objects.CheckTunnels(s.Nodes[name], s.nodePlaces[name], c)
		s.Nodes[name] = objects.WithoutPodAddresses(s.Nodes[name], c)
		problems = append(problems, more...)
	}
	s.APIServer, more = objects.CheckAPIServer(servers, r.server, c)
	return append(problems, more...)
}
