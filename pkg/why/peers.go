package why

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"github.com/weirnet/weir/api/v1"
	"github.com/weirnet/weir/pkg/mesh"
	"github.com/weirnet/weir/pkg/node"
	"github.com/weirnet/weir/pkg/policy/target"
	"github.com/weirnet/weir/pkg/workload"
)

// importedPod is a pod of a peer.
type importedPod struct {
	*workload.Pod
	group string // see mesh.PodGroup
}

// importedPods returns the pods of all peers, sorted by address. Only the ipcache lists them.
func (x Explainer) importedPods() (pods []importedPod) {
	for _, e := range x.Addresses.Dump() {
		if mesh.PeerOf(e.Resource) == "" { // it begins with the node
			continue
		}
		if p := node.PodOf(x.Pods.Tables, e); p != nil && p.IPs[0] == e.Prefix.Addr() {
			pods = append(pods, importedPod{p, mesh.PodGroup(p.Key(), x.labelsOf(e.Identity).Strings())})
		}
	}
	return pods
}

// findPod returns a Pod object or the pod of a peer; nil if there is none.
func (x Explainer) findPod(namespace, name string) *workload.Pod {
	if mesh.PeerOf(name) == "" {
		return x.Pods.find(namespace, name)
	}

	pods := x.imported()
	if i := slices.IndexFunc(pods, func(p importedPod) bool { return p.Namespace == namespace && p.Name == name }); i >= 0 {
		return pods[i].Pod
	}
	return nil
}

// peerPodsOf is podsOf for [NAMESPACE/][KIND/]NAME@CLUSTER. The kinds of a peer's workloads are not known.
func (x Explainer) peerPodsOf(s Side) (found []Side, err error) {
	words := strings.Split(s.String(), "/")
	name, scope := words[len(words)-1], words[:len(words)-1]
	if n := len(scope); n == 2 || (n == 1 && target.WorkloadKind(scope[0]) != "") {
		scope = scope[:n-1]
	}

	var groups []string // of the peer
	for _, p := range x.imported() {
		if mesh.PeerOf(p.Name) != mesh.PeerOf(name) {
			continue
		}
		groups = append(groups, p.group)

		inScope := len(scope) == 0 || scope[0] == p.Namespace
		if inScope && (p.Name == name || p.group == p.Namespace+"/"+name) {
			found = append(found, Side{Namespace: p.Namespace, Name: p.Name})
		}
	}
	slices.Sort(groups)

	switch {
	case groups == nil:
		return nil, v1.Errorf(v1.CodeNotFound, "check its name with: weir mesh status", "this node knows no pod of a cluster %q", mesh.PeerOf(name))
	case found == nil:
		return nil, v1.Errorf(v1.CodeNotFound, "give a pod's name, or one of "+target.Some(slices.Compact(groups)), "this node knows no pod or application %s", s)
	case slices.ContainsFunc(found, func(p Side) bool { return p.Namespace != found[0].Namespace }):
		return nil, v1.Errorf(v1.CodeInvalid, "write NAMESPACE/NAME@CLUSTER", "%q is in several namespaces", s)
	}
	return found, nil
}

// peerNode returns the first node of a peer that matches, or nil.
func (k Pods) peerNode(matches func(*workload.Node) bool) *workload.Node {
	nodes := k.Tables.PeerNodes(k.Tables.DB.ReadTxn())
	if i := slices.IndexFunc(nodes, matches); i >= 0 {
		return nodes[i]
	}
	return nil
}

// nodeOfPeerPod returns the node in whose prefixes an address lies. Its name ends in @CLUSTER even if it is not known.
func (k Pods) nodeOfPeerPod(a netip.Addr, peer string) string {
	holdsAddr := func(p netip.Prefix) bool { return p.Contains(a) }
	if n := k.peerNode(func(n *workload.Node) bool { return slices.ContainsFunc(n.PodCIDRs, holdsAddr) }); n != nil {
		return n.Name
	}

	for _, p := range k.Tables.Peers(k.Tables.DB.ReadTxn()) {
		if slices.ContainsFunc(p.PodCIDRs, holdsAddr) {
			peer = p.Name
		}
	}
	return target.InCluster(unnamedNode, cmp.Or(peer, "unknown"))
}
