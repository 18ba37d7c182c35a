// Package node knows the local node, and tells the ipcache the identities of all
// addresses that do not belong to local endpoints.
//
// # What
//
// It reads the addresses of the node's own network namespace and follows their
// changes. From them and from the tables of pods, namespaces and nodes it derives
// identities: addresses of this node are host, and addresses of other nodes remote-node. The
// endpoints of the service default/kubernetes get the label kube-apiserver beside those of
// their node, or of an outside address. Pods that use a
// node's network count as that node. Pods on other nodes have the identity of their
// labels; Ports gives the policy their named ports before the ipcache gets these labels.
//
// The addresses of Calico's IPIP, VXLAN and WireGuard devices come from the annotations of
// Nodes. Such an address is ignored if a Pod, a Service or the status of a Node has it.
//
// # Neighbours
//
// Reads workload and the kernel; writes ipcache and the policy repository.
//
// # Rules
//
// This package ignores pods of this node, because their endpoints publish the addresses,
// and pods that are not scheduled yet. An address that is known only from a Pod object
// becomes host only if the object says that the pod uses the network of this node. After
// a change of a row, only this row is computed again, with two exceptions: nodes and API
// servers are computed together, because they depend on each other, and a changed
// namespace affects all its pods. An address that moves from one row to another always
// has an owner.
//
// # After a restart
//
// When Start returns, the ipcache has everything that is known. After Assume, pods keep the
// filtered labels of their identities in the kernel until Refilter; see endpoint/relabel.
//
// # Try it
//
//	go test ./pkg/node
package node
