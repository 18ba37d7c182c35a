package simulate

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/otherengine"
	"github.com/weirnet/weir/pkg/policy/target"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/service/standin"
	wtypes "github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/pkg/workload"
)

// Sketch is a world as people write it down: labels before any filter, and
// addresses only where they matter.
type Sketch struct {
	Cluster    string                       // name of the cluster, a label of every pod
	Namespaces map[string]map[string]string // name to labels
	Pods       []SketchedPod
	Hosts      []SketchedHost
	HostPods   []SketchedHostPod
	Ended      []string // names of pods that have run to their end
	Node       string   // name of the local node, unless one of Hosts is it; may be empty
	Policies   []*types.Policy
	Services   map[string]*workload.Service // by namespace/name
	Ingresses  map[string]*workload.Ingress // by namespace/name
	Mode       types.Mode
	Filter     *labels.Filter        // of labels that make identities; nil: the default one
	APIServers map[netip.Addr]string // see World
	Partial    bool                  // see World
	PodRanges  []PodRange            // for pods without addresses; a family without one has the pool of a lab
	Workloads  []Workload
	Setup      standin.Setup
	Engine     otherengine.Engine // see World

	Peers    []Sketch           // the other clusters of a mesh; see WithPeer
	Joined   []string           // the clusters whose pods it imports, also if they are not among Peers; nil: all
	JoinedAs []string           // the names that AnswerTo has got
	Sharing  map[string]Sharing // by namespace/name of a Service
}

// SketchedPod is a pod without numbers. One without addresses gets one of each
// family, as from a pool of a lab.
type SketchedPod struct {
	Namespace, Name, ServiceAccount string
	Labels                          map[string]string
	Addrs                           []netip.Addr
	Ports                           []Port
	Node                            string // that it runs on; empty: the local one
	Replicas                        bool   // it stands for all pods of a workload
}

// SketchedHostPod is a pod in the network of the Host of a name.
type SketchedHostPod struct {
	SketchedPod
	Host string
}

// Key is namespace/name.
func (p SketchedPod) Key() string { return p.Namespace + "/" + p.Name }

// isReplicaOf reports whether two pods differ only in name, addresses and node.
func (p SketchedPod) isReplicaOf(o SketchedPod) bool {
	return p.Namespace == o.Namespace && p.ServiceAccount == o.ServiceAccount && slices.Equal(p.Ports, o.Ports) && maps.Equal(p.Labels, o.Labels)
}

// SketchedHost is a Host with the ports that it serves.
type SketchedHost struct {
	Host
	Ports []Port
}

// Port is a port that a pod or host declares.
type Port struct {
	Name  string // may be empty
	Proto wtypes.Proto
	Port  uint16
}

// NodeName is what a sketch calls the local node.
const NodeName = "node"

// Pools of pods that have no address yet; the first address of each is the node's.
var (
	pool4 = netip.MustParsePrefix("10.77.0.0/16")
	pool6 = netip.MustParsePrefix("fd00:77::/64")
)

// IdentityFilter returns the filter that makes the identities: Filter, with the keys that
// the policies name.
func (s Sketch) IdentityFilter() *labels.Filter {
	f := s.Filter
	if f == nil {
		f = labels.DefaultFilter()
	}
	return f.With(types.HiddenKeys(f, s.Policies)...)
}

// World fills in what the sketch leaves open: addresses, and the local node
// unless there is a host of that name.
func (s Sketch) World() (World, error) {
	if len(s.Peers) > 0 {
		return s.meshWorld()
	}
	used := map[netip.Addr]bool{}
	s.markAddresses(used)
	return s.worldOf(s.member(0), used)
}

func (s Sketch) markAddresses(used map[netip.Addr]bool) {
	for _, h := range s.Hosts {
		for _, a := range h.Addrs {
			used[a.Unmap()] = true
		}
	}
	for _, p := range s.Pods {
		for _, a := range p.Addrs {
			used[a.Unmap()] = true
		}
	}
}

// worldOf makes the world of one cluster. It adds the addresses that it makes up to used.
func (s Sketch) worldOf(m member, used map[netip.Addr]bool) (World, error) {
	first4, first6 := m.networks[ipv4].Addr().Next(), m.networks[ipv6].Addr().Next()
	w := World{Policies: s.Policies, Mode: s.Mode, Ended: s.Ended, Catalog: s.catalog(), Stated: s.stated(), APIServers: s.APIServers, Partial: s.Partial}
	w.Workloads, w.namespaces = s.Workloads, s.Namespaces
	w.members = []member{m}
	w.Engine = s.Engine
	s.Filter = s.IdentityFilter() // once for all pods
	w.standIns, w.setup = s.StandIns(), s.Setup
	node := Host{Name: NodeName, Node: s.Node, Subject: types.NodeLabels(nil), Labels: labels.NewLabelArray(labels.Reserved(labels.NameHost))}
	if !slices.ContainsFunc(s.Hosts, func(h SketchedHost) bool { return h.Name == NodeName }) {
		node.Addrs = []netip.Addr{first4, first6}
		if m.suffix != "" { // a peer's pool is no address that users know to avoid
			node.Addrs = []netip.Addr{free(first4, used), free(first6, used)}
		}
	}
	for _, h := range s.Hosts {
		w.Hosts = append(w.Hosts, h.Host)
	}
	for _, a := range node.Addrs {
		if used[a] {
			return w, fmt.Errorf("%s is the address of the node; give the pod or host with this address another one", a)
		}
		used[a] = true
	}
	if len(node.Addrs) > 0 {
		w.Hosts = append(w.Hosts, node)
	}
	pool := addresses{within: m.networks[ipv4], next4: first4, next6: first6, used: used}
	w.HostPods = s.hostPods(w.Hosts, used)
	for i := range w.Hosts {
		if h := &w.Hosts[i]; len(h.Addrs) == 0 && slices.ContainsFunc(w.HostPods, func(p HostPod) bool { return p.Host == h.Name && len(p.Addrs) == 0 }) {
			var err error
			if h.Addrs, err = pool.take(); err != nil {
				return w, err
			}
		}
	}
	w.Pods = slices.Grow(w.Pods, len(s.Pods))
	var pod Pod
	ranges := rangeAllocator{s.PodRanges, used, map[netip.Prefix]netip.Addr{}}
	for i, p := range s.Pods {
		if len(p.Addrs) == 0 {
			var err error
			if p.Addrs, err = pool.take(); err != nil {
				return w, err
			}
			for j, a := range p.Addrs {
				p.Addrs[j] = ranges.replace(a, cmp.Or(p.Node, s.Node))
			}
		}
		if i > 0 && p.isReplicaOf(s.Pods[i-1]) { // they share labels and ports
			pod.Name, pod.Addrs, pod.Node = p.Key(), p.Addrs, p.Node
		} else {
			pod = s.Pod(p)
		}
		w.Pods = append(w.Pods, pod)
	}
	return w, nil
}

// hostPods are the pods in the network of their node. An address of theirs that
// nobody has becomes one of the node.
func (s Sketch) hostPods(hosts []Host, used map[netip.Addr]bool) []HostPod {
	var out []HostPod
	for _, p := range s.HostPods {
		for i := range hosts {
			for _, a := range p.Addrs {
				if a = a.Unmap(); hosts[i].Name == p.Host && !used[a] {
					used[a] = true
					hosts[i].Addrs = append(slices.Clip(hosts[i].Addrs), a)
				}
			}
		}
		out = append(out, HostPod{Name: p.Key(), Host: p.Host, Addrs: p.Addrs, NamedPorts: namedPorts(p.Ports)})
	}
	return out
}

// addresses gives out addresses of the pools.
type addresses struct {
	within       netip.Prefix
	next4, next6 netip.Addr
	used         map[netip.Addr]bool
}

// take returns a free address of each family.
func (p *addresses) take() ([]netip.Addr, error) {
	a4, a6 := free(p.next4, p.used), free(p.next6, p.used)
	if !p.within.Contains(a4) {
		return nil, fmt.Errorf("%s has too few addresses for all pods without one; give some pods an address", p.within)
	}
	p.next4, p.next6 = a4.Next(), a6.Next()
	return []netip.Addr{a4, a6}, nil
}

func free(a netip.Addr, used map[netip.Addr]bool) netip.Addr {
	for used[a] {
		a = a.Next()
	}
	return a
}

// Pod gives a pod the labels that an agent gives it. As there, of two ports of
// one name the last counts.
func (s Sketch) Pod(p SketchedPod) Pod {
	all := labels.PodLabels(labels.Pod{Namespace: p.Namespace, ServiceAccount: p.ServiceAccount, Cluster: s.Cluster,
		Labels: p.Labels, NamespaceLabels: s.Namespaces[p.Namespace]})
	filter := s.Filter
	if filter == nil {
		filter = s.IdentityFilter()
	}
	ids, _ := filter.Split(all)
	return Pod{Name: p.Key(), Labels: ids, Addrs: p.Addrs, NamedPorts: namedPorts(p.Ports), Node: p.Node, Replicas: p.Replicas}
}

func namedPorts(ports []Port) types.NamedPorts {
	out := types.NamedPorts{}
	for _, port := range ports {
		if port.Name != "" {
			out[types.NamedPort{Name: port.Name, Proto: port.Proto}] = port.Port
		}
	}
	return out
}

// Ports returns a function that gives the ports which a pod or host declares. The
// ports of a pod in the network of its node are the node's.
func (s Sketch) Ports() func(name string) []Port {
	out := make(map[string][]Port, len(s.Pods)+len(s.Hosts))
	add := func(name string, ports []Port) {
		if _, twice := out[name]; !twice {
			out[name] = ports
		}
	}
	for _, p := range s.Pods {
		add(p.Key(), p.Ports)
	}
	for _, h := range s.Hosts {
		add(h.Name, h.Ports)
	}
	for _, p := range s.HostPods {
		out[p.Host] = slices.Concat(out[p.Host], p.Ports)
	}
	peers := map[string]func(string) []Port{}
	for _, peer := range s.Peers {
		peers[peer.Cluster] = peer.Ports()
	}
	return func(full string) []Port {
		if name, cluster := target.CutCluster(full); peers[cluster] != nil {
			return peers[cluster](name)
		}
		return out[full]
	}
}
