package simulate

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/mesh"
	"github.com/weirnet/weir/pkg/policy/target"
	"github.com/weirnet/weir/pkg/policy/types"
)

// The clusters of a mesh make one world. It has the names that the sketch's own cluster gives
// them, so the selectors of a peer's policies are rewritten. Each policy is limited to the pods
// and nodes of its cluster. What a cluster has not imported is an outside address to it; see view.go.

// Sharing says how a Service is offered to other clusters.
type Sharing struct {
	Global   bool // it has the backends that its namesakes share
	Shared   bool // global namesakes have its backends
	Exported bool // by a ServiceExport
}

// WithPeer returns the sketch with another cluster, which it knows by the name. The ends of that
// cluster are called NAME@CLUSTER. names translates from the peer's names for other clusters to the sketch's.
func (s Sketch) WithPeer(name string, peer Sketch, names map[string]string) Sketch {
	own := peer.Cluster
	translate := func(cluster string) string {
		if cluster == own {
			return name
		}
		// No label has an @, so a cluster that was not given is never taken for one that was.
		return cmp.Or(names[cluster], target.InCluster(cluster, name))
	}

	peer.Cluster = name
	peer.Peers = nil
	peer.Joined = translateAll(peer.Joined, translate)
	peer.Policies = slices.Clone(peer.Policies)
	for i, p := range peer.Policies {
		peer.Policies[i] = translatePolicy(*p, name, translate)
	}

	s.Peers = append(slices.Clip(s.Peers), peer)
	return s
}

// AnswerTo lets the policies select the cluster's own pods by a name under which it has joined another.
func (s *Sketch) AnswerTo(name string) {
	if name != "" && name != s.Cluster {
		s.JoinedAs = append(slices.Clip(s.JoinedAs), name)
		s.Policies = mesh.ResolveNames(s.Policies, s.Cluster, name)
	}
}

func translateAll(names []string, translate func(string) string) []string {
	names = slices.Clone(names) // nil stays nil
	for i := range names {
		names[i] = translate(names[i])
	}
	return names
}

func translatePolicy(original types.Policy, cluster string, translate func(string) string) *types.Policy {
	p := mesh.Rename(original, translate)
	p.Resource.Cluster = cluster
	for i := range p.Rules {
		p.Rules[i].Ref.Resource.Cluster = cluster
	}
	return p
}

// Members returns the sketch's own cluster, and then its peers.
func (s Sketch) Members() []Sketch { return append([]Sketch{s}, s.Peers...) }

// Imports reports whether the cluster knows the pods of another one by their labels.
func (s Sketch) Imports(cluster string) bool {
	return s.Joined == nil || slices.Contains(s.Joined, cluster)
}

// MeshPolicies returns the policies of all members, each limited to the pods or nodes with its cluster's label.
func (s Sketch) MeshPolicies() (out []*types.Policy) {
	for _, member := range s.Members() {
		own := labels.Equals(clusterLabel(member.Cluster)).Requirements()
		for _, p := range member.Policies {
			limited := *p
			limited.Subject = p.Subject.With(own...)
			out = append(out, &limited)
		}
	}
	return out
}

func clusterLabel(name string) labels.Label {
	return labels.New(labels.SourceK8s, labels.KeyCluster, name)
}

// member is a cluster of a world.
type member struct {
	name     string // the value of its pods' label
	suffix   string // Cluster of its ends: the name, or empty for the world's own
	joined   []string
	networks pools
}

// pools hold the addresses of a cluster's pods and local node, unless it states others.
type pools [families]netip.Prefix

// maxPeers is the number of pools that follow 10.77.0.0/16.
const maxPeers = 255 - 77

func (s Sketch) member(i int) member {
	if i == 0 {
		return member{name: s.Cluster, joined: s.Joined, networks: pools{pool4, pool6}}
	}

	peer := s.Peers[i-1]
	networks := pools{
		netip.MustParsePrefix(fmt.Sprintf("10.%d.0.0/16", 77+i)),
		netip.MustParsePrefix(fmt.Sprintf("fd00:%d::/64", 77+i)),
	}
	return member{name: peer.Cluster, suffix: peer.Cluster, joined: peer.Joined, networks: networks}
}

// meshWorld is World for a sketch with peers.
func (s Sketch) meshWorld() (World, error) {
	if len(s.Peers) > maxPeers {
		return World{}, fmt.Errorf("there are %d peers, but at most %d are allowed; give fewer", len(s.Peers), maxPeers)
	}

	members := s.Members()
	used := map[netip.Addr]bool{}
	for i := range members {
		if i > 0 { // the outside is the same for all
			members[i].Hosts = slices.DeleteFunc(slices.Clone(members[i].Hosts), func(h SketchedHost) bool { return h.Labels == nil })
		}
		members[i].markAddresses(used)
	}

	all := World{Policies: s.MeshPolicies(), Mode: s.Mode, APIServers: map[netip.Addr]string{}, namespaces: map[string]map[string]string{}}
	all.standIns, all.setup = s.StandIns(), s.Setup
	catalogs := map[string]*target.Catalog{}
	for i, sketch := range members {
		m := s.member(i)
		if slices.ContainsFunc(all.members, func(other member) bool { return other.name == m.name }) {
			return all, fmt.Errorf("two clusters are called %s; give the peer another name", m.name)
		}

		w, err := sketch.worldOf(m, used)
		if err != nil {
			return all, err
		}
		all.include(w, m)

		w.Catalog.Cluster = m.suffix
		w.Catalog.Clusters = catalogs
		w.Catalog.Imports = s.importsOf(sketch)
		catalogs[m.suffix] = &w.Catalog
	}
	all.Catalog = *catalogs[""]
	return all, nil
}

// importsOf returns the clusters from which each global Service of a member has backends.
func (s Sketch) importsOf(importer Sketch) map[string][]string {
	out := map[string][]string{}
	for i, other := range s.Members() {
		if other.Cluster == importer.Cluster || !importer.Imports(other.Cluster) {
			continue
		}
		for key, theirs := range other.Sharing {
			if theirs.Shared && importer.Sharing[key].Global {
				out[key] = append(out[key], s.member(i).suffix)
			}
		}
	}
	return out
}

// include adds the ends of one cluster under their names in the mesh. It renames the pods of that cluster's Catalog too.
func (w *World) include(part World, m member) {
	named := func(name string) string { return target.InCluster(name, m.suffix) }

	for _, p := range part.Pods {
		p.Name, p.Node = named(p.Name), named(p.Node)
		w.Pods = append(w.Pods, p)
	}
	for _, h := range part.Hosts {
		h.Name, h.Node = named(h.Name), named(h.Node)
		if h.Subject != nil {
			h.Subject = h.Subject.With(clusterLabel(m.name))
		}
		w.Hosts = append(w.Hosts, h)
	}
	for _, p := range part.HostPods {
		p.Name, p.Host = named(p.Name), named(p.Host)
		w.HostPods = append(w.HostPods, p)
	}

	for _, workload := range part.Workloads {
		workload.Name = named(workload.Name)
		workload.Pods = translateAll(workload.Pods, named)
		w.Workloads = append(w.Workloads, workload)
	}
	for _, pods := range part.Catalog.Pods {
		for i := range pods {
			pods[i].Name = named(pods[i].Name)
		}
	}
	for name, own := range part.namespaces {
		w.namespaces[named(name)] = maps.Clone(own)
	}
	for a, node := range part.APIServers {
		w.APIServers[a] = named(node)
	}

	w.Ended = append(w.Ended, translateAll(part.Ended, named)...)
	w.Stated = append(w.Stated, part.Stated...)
	w.Partial = w.Partial || part.Partial
	w.members = append(w.members, m)
}
