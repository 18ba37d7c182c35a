// Package mesh tests clusters that are joined, with real API servers, operators, agents and packets.
//
// All nodes share one switch. Each cluster has its API server on an outside host, and its operator on
// its first node. No controller or kubelet runs, so the tests write Pods and EndpointSlices themselves.
// Agents have the rights of a mesh only after a join, and a peer's token only those of a reader.
//
// # Neighbours
//
// test/box builds the network, and test/kube/apiserver starts the servers. test/kube joins clusters
// with kubelets by the command.
//
// # Rules
//
// A mesh costs seconds of CPU, so "make e2e" has one, with the tunnel. WEIR_SOAK=1 adds native routing,
// encryption and the slow failures. The tag soak adds a third cluster, random policies and a former
// release. Loss is counted, and only the soak times the promised failover.
package mesh
