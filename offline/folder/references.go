package folder

import (
	"maps"
	"slices"

	"github.com/weirnet/weir/pkg/mesh"
	"github.com/weirnet/weir/pkg/mesh/meshapi"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/source/manifest"
	"github.com/weirnet/weir/pkg/source/objects"
	"github.com/weirnet/weir/pkg/workload"
)

// collector gathers from the files the objects to which policies can refer.
type collector struct {
	refs   *k8s.References
	slices map[string][]*workload.EndpointSlice // by service
	server objects.Place                        // of an EndpointSlice of the API server
}

func newCollector() *collector {
	return &collector{slices: map[string][]*workload.EndpointSlice{}, refs: &k8s.References{
		Groups: map[string]*workload.CIDRGroup{}, Services: map[string]*workload.Service{}, Nodes: map[string]*workload.Node{}}}
}

// take adds a file's objects, except those that count from another file, and reports
// addresses that no host can have.
func (r *collector) take(file string, c *contents, taken map[string]bool) (problems []source.Problem) {
	for _, g := range c.Groups {
		if !taken[manifest.GroupID(g)] {
			r.refs.Groups[g.Name] = g
		}
	}
	for _, s := range c.Services {
		if !taken[manifest.ServiceID(s)] {
			r.refs.Services[s.Namespace+"/"+s.Name] = s
		}
	}
	for _, s := range c.Slices {
		if !taken[manifest.SliceID(s)] && s.Service != "" {
			key, at := s.Namespace+"/"+s.Service, objects.Place{File: file, Line: c.Lines[manifest.SliceID(s)]}
			if key == workload.APIServerService {
				r.server = at
			}
			usable, refused := objects.CheckSlice(s, at)
			r.slices[key], problems = append(r.slices[key], usable), append(problems, refused...)
		}
	}
	return problems
}

// all returns everything, nodes too.
func (r *collector) all(nodes map[string]*workload.Node) *k8s.References {
	for key, all := range r.slices {
		if s := r.refs.Services[key]; s != nil {
			with := *s
			with.Addresses, with.Slices = objects.AddressesOf(all), all
			r.refs.Services[key] = &with
		}
	}
	maps.Copy(r.refs.Nodes, nodes)
	return r.refs
}

// clusterNames also reads the WeirPeers, because a repository lacks what the operator copies from them.
func clusterNames(namespaces map[string]*workload.Namespace, j joined) (names []string) {
	if system := namespaces[mesh.NamesNamespace]; system != nil {
		names = slices.Clone(system.ClusterNames)
	}
	for _, l := range leftOutIn(j) {
		if meshapi.IsPeer(l.Document) {
			names = append(names, mesh.ParseNames(meshapi.PeerOf(l.Document).JoinedAs)...)
		}
	}
	return names
}
