package node

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"github.com/cilium/statedb"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/ipcache"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/workload"
)

// said is the metadata for the addresses of a resource. Without addresses there is none.
type said struct {
	source   ipcache.Source
	metadata ipcache.Metadata
	addrs    []netip.Addr // shared with the row, never changed
}

// podResource and the key of a pod are the pod's name as an owner in the ipcache.
const podResource = "pod/"

// The nodes, and the pods in their network.
var (
	host   = ipcache.Metadata{Identity: identity.ReservedHost}
	remote = ipcache.Metadata{Identity: identity.ReservedRemoteNode}
)

func say(source ipcache.Source, m ipcache.Metadata, addrs []netip.Addr) said {
	return said{source, m, addrs}
}

// prefixes returns the addresses that can have an owner.
func (s said) prefixes() (out []netip.Prefix) {
	for _, a := range s.addrs {
		if a = a.Unmap().WithZone(""); a.IsValid() && !a.IsUnspecified() {
			out = append(out, netip.PrefixFrom(a, a.BitLen()))
		}
	}
	return out
}

// same reports whether two resources have the same metadata.
func (s said) same(o said) bool {
	return s.source == o.source && s.metadata.Identity == o.metadata.Identity && s.metadata.Labels.Equal(o.metadata.Labels)
}

// tell updates the ipcache with the rows that changed since the last call, and with the
// node's own addresses if moved is true. The returned channels close when the tables
// change again.
func (n *Node) tell(moved bool) [3]<-chan struct{} {
	n.telling.Lock()
	defer n.telling.Unlock()
	txn := n.cfg.Tables.DB.ReadTxn()
	changed := n.changes.Next(txn)
	want := map[string]said{}
	for range changed.Nodes { // the table keeps deleted rows until they are read
	}
	if revision, _ := n.cfg.Tables.NodeNetworks(txn); moved || revision != n.networks {
		n.networks = revision
		n.sayNodes(txn, want)
	}
	for namespace := range changed.Namespaces {
		if !n.started { // all pods count as changed
			continue
		}
		for pod := range n.cfg.Tables.PodsOf(txn, namespace.Name) {
			want[podResource+pod.Key()] = n.sayChangedPod(txn, pod)
		}
	}
	for pod, gone := range changed.Pods {
		if gone {
			want[podResource+pod.Key()] = said{}
		} else {
			want[podResource+pod.Key()] = n.sayChangedPod(txn, pod)
		}
	}
	n.update(want)
	n.started = true
	return changed.More
}

// Assume sets the filter for pods that are read from now on. Until the next Refilter, every
// pod also keeps the keys that its identity has.
func (n *Node) Assume(f *labels.Filter) {
	n.telling.Lock()
	defer n.telling.Unlock()
	n.mixed = n.mixed || f != n.cfg.Filter && len(n.told) > 0
	n.cfg.Filter, n.keep = f, true
}

// Refilter sets the filter and applies it to all pods of other nodes. It does not wait for
// the ipcache.
func (n *Node) Refilter(f *labels.Filter) {
	n.telling.Lock()
	defer n.telling.Unlock()
	done := f == n.cfg.Filter && !n.mixed // as after most starts
	if n.cfg.Filter, n.keep, n.mixed = f, false, false; done {
		return
	}
	txn := n.cfg.Tables.DB.ReadTxn()
	want := map[string]said{}
	for pod := range n.cfg.Tables.Pods.All(txn) {
		if resource := podResource + pod.Key(); n.told[resource] != nil { // the worker tells new pods
			want[resource] = n.sayPod(txn, pod)
		}
	}
	n.update(want)
}

// Preview calls visit for each pod whose identity Refilter would change, if the policy
// knows the ports of pods on other nodes. visit must not call n.
func (n *Node) Preview(f *labels.Filter, visit func(addrs []netip.Addr, from, to labels.LabelArray)) {
	if n.cfg.OnPods == nil {
		return
	}
	n.telling.Lock()
	defer n.telling.Unlock()
	if f == n.cfg.Filter && !n.mixed { // Refilter would change nothing
		return
	}
	txn := n.cfg.Tables.DB.ReadTxn()
	for pod := range n.cfg.Tables.Pods.All(txn) {
		told := n.told[podResource+pod.Key()]
		if told == nil || len(told.metadata.Labels) == 0 {
			continue
		}
		if to, _ := f.Split(n.podLabels(txn, pod)); len(to) > 0 && !to.Equal(told.metadata.Labels) {
			visit(told.addrs, told.metadata.Labels, to)
		}
	}
}

// split returns the labels that make the identity of a pod. At the start, a pod whose
// labels have not changed keeps its identity, because the policies in the kernel know no
// other.
func (n *Node) split(p *workload.Pod, all labels.LabelArray) labels.LabelArray {
	f := n.cfg.Filter
	ids, _ := f.Split(all)
	if !n.keep {
		return ids
	}
	kept := ids
	if told := n.told[podResource+p.Key()]; told != nil {
		kept, _ = f.Keeping(told.metadata.Labels).Split(all)
	} else if !n.started && n.cfg.Former != nil && len(p.IPs) > 0 {
		if former := n.cfg.Former(p.IPs[0]); len(former) > 0 && f.Fits(former, all) {
			kept = former
		}
	}
	n.mixed = n.mixed || !kept.Equal(ids)
	return kept
}

// update tells the ipcache the differences to the last call. It adds new metadata before
// it removes old, so that an address that moves to another resource always has an owner.
func (n *Node) update(want map[string]said) {
	n.sets = nil
	gone := map[string][]netip.Prefix{}
	var ofPods []netip.Addr
	for resource, now := range want {
		old := cmp.Or(n.told[resource], &said{})
		if n.cfg.OnPods != nil && strings.HasPrefix(resource, podResource) {
			ofPods = append(append(ofPods, old.addrs...), now.addrs...)
		}
		same, before, after := old.same(now), old.prefixes(), now.prefixes()
		if same {
			now.metadata = old.metadata // the ipcache keeps these labels, so a copy would double their memory
		}
		for _, p := range after {
			if !same || !slices.Contains(before, p) {
				n.bookOf(resource).UpsertMetadata(p, now.source, resource, now.metadata)
			}
		}
		for _, p := range before {
			if !slices.Contains(after, p) {
				gone[resource] = append(gone[resource], p)
			}
		}
		if n.told[resource] = &now; len(after) == 0 {
			delete(n.told, resource)
		}
	}
	for resource, prefixes := range gone {
		for _, p := range prefixes {
			n.bookOf(resource).RemoveMetadata(p, resource)
		}
	}
	if len(ofPods) > 0 {
		n.cfg.OnPods(ofPods)
	}
}

// sayNodes computes the metadata of the nodes and of the API servers. They must be
// computed together, because they depend on each other and on this node's addresses.
func (n *Node) sayNodes(txn statedb.ReadTxn, want map[string]said) {
	for _, resource := range n.nodes {
		want[resource] = said{}
	}
	n.nodes = n.nodes[:0]
	put := func(resource string, s said) {
		want[resource], n.nodes = s, append(n.nodes, resource)
	}
	local := n.Addresses()
	put("node/local", say(ipcache.SourceLocal, host, local))
	own, others := map[netip.Addr]bool{}, map[netip.Addr]bool{}
	for _, a := range local {
		own[a] = true
	}
	var servers, remotes []*workload.Node
	for row := range n.cfg.Tables.Nodes.All(txn) {
		switch {
		case row.APIServer:
			servers = append(servers, row)
		case row.Local || row.Name == n.cfg.Name:
			// An endpoint may have a further address before its Pod object does, and must win then.
			isFixed := func(a netip.Addr) bool { return !row.IsFurther(a) }
			put("node/"+row.Name, say(ipcache.SourceLocal, host, slices.DeleteFunc(slices.Clone(row.Addresses), row.IsFurther)))
			put("further/"+row.Name, say(ipcache.SourceKubernetes, host, slices.DeleteFunc(slices.Clone(row.Addresses), isFixed)))
			for _, a := range row.Addresses {
				own[a] = true
			}
		default:
			remotes = append(remotes, row)
			put("node/"+row.Name, say(ipcache.SourceKubernetes, remote, row.Addresses))
			for _, a := range row.Addresses {
				others[a.Unmap()] = true
			}
		}
	}
	for _, row := range remotes {
		put("tunnel/"+row.Name, sayTunnels(row, servers))
	}
	serves := false
	for _, row := range servers {
		var onNodes []netip.Addr
		for _, a := range row.Addresses {
			switch {
			case own[a]:
				serves = true
			case others[a]:
				onNodes = append(onNodes, a)
			default:
				source := ipcache.SourceKubeAPIServer
				if slices.Contains(row.Leaving, a) { // a pod may get the address before its object shows that
					source = ipcache.SourceGenerated
				}
				put("api-server/"+a.String(), say(source, ipcache.Metadata{Labels: identity.OutsideAPIServerLabels(a)}, []netip.Addr{a}))
			}
		}
		put("api-server/"+row.Name, say(ipcache.SourceKubeAPIServer, ipcache.Metadata{Identity: identity.ReservedKubeAPIServer}, onNodes))
	}
	if serves != n.serves && n.cfg.OnHostLabels != nil {
		n.cfg.OnHostLabels(identity.HostLabels(serves))
	}
	n.serves = serves
}

// sayTunnels computes the metadata for the tunnel addresses of another node. Both sources yield to
// endpoints and to the shared store, which know a pod before its object has the address. If two Nodes
// have one address, that of an API server keeps its identity.
func sayTunnels(node *workload.Node, servers []*workload.Node) said {
	for _, server := range servers {
		if slices.ContainsFunc(node.Addresses, func(a netip.Addr) bool { return slices.Contains(server.Addresses, a) }) {
			return say(ipcache.SourceKubernetes, ipcache.Metadata{Identity: identity.ReservedKubeAPIServer}, node.Tunnels)
		}
	}
	return say(ipcache.SourceGenerated, remote, node.Tunnels)
}

// sayPod computes the metadata for a pod's addresses. There is none if the pod has ended
// or is not scheduled yet, or if its endpoint or this node publishes the addresses.
func (n *Node) sayPod(txn statedb.ReadTxn, p *workload.Pod) said {
	switch {
	case p.Ended() || p.Node == "":
		return said{}
	case p.Node == n.cfg.Name: // the endpoint publishes its addresses; a pod in the node's network has those of the node
		return said{}
	case p.HostNetwork:
		return say(ipcache.SourceKubernetes, remote, p.IPs)
	}
	return say(ipcache.SourceKubernetes, n.podIdentity(txn, p), p.IPs)
}

// podLabels returns the labels of a pod before the filter.
func (n *Node) podLabels(txn statedb.ReadTxn, p *workload.Pod) labels.LabelArray {
	pod := labels.Pod{Namespace: p.Namespace, ServiceAccount: p.ServiceAccount, Cluster: n.cfg.Cluster, Labels: p.Labels.Map()}
	if ns, _, ok := n.cfg.Tables.Namespace(txn, p.Namespace); ok {
		pod.NamespaceLabels = ns.Labels
	}
	return labels.PodLabels(pod)
}

// podIdentity returns the metadata of a pod on another node.
func (n *Node) podIdentity(txn statedb.ReadTxn, p *workload.Pod) ipcache.Metadata {
	ids := n.split(p, n.podLabels(txn, p))
	if len(ids) == 0 {
		return ipcache.Metadata{Identity: identity.ReservedUnmanaged}
	}
	return ipcache.Metadata{Labels: n.share(ids)}
}
