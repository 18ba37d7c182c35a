// Package connectivity tries the network of a Kubernetes cluster with pods of its own.
//
// # What
//
// Check starts a client and a server on each node that has an agent. Each client downloads a file from the servers,
// directly and through a Service, and tries a port that a NetworkPolicy denies. For each cell with the wrong result,
// the flows of both agents tell where the connection ended.
// The report names the rule that dropped it, or else the last place where it was seen.
//
// # Neighbours
//
// "weir check connectivity" calls it, and cli/kubeclient reaches the cluster.
//
// # Rules
//
// The pods use the agents' image and pull secrets, and no privileges. They are in a new namespace, which Check deletes
// also after a failure. A client tries the servers of at most 20 nodes, so the work grows with the nodes and not
// with their square.
//
// # Try it
//
//	weir check connectivity
//
// # JOIN cli/unmanaged
//
// Package unmanaged finds and restarts the pods of a cluster that Weir did not connect, or whose
// addresses are outside their node's prefixes.
//
// # What
//
// Find compares the running pods with the endpoints of each node's agent. Restart evicts the pods that were found.
//
// # Neighbours
//
// "weir check unmanaged" calls it. cli/kubeclient reaches the cluster.
//
// # Rules
//
// A pod is evicted only if the ready agent of its node lacks it or warns of its address, a controller creates it again, and it still has the UID
// that was found. The API server checks the PodDisruptionBudgets.
//
// # JOIN internal/chained/survey
//
// Package survey tells from the API server alone whether chained mode fits a cluster, so that a
// user knows it before anything is installed.
//
// The API shows neither the CNI configuration of a node nor its kernel's features. So plugins are
// recognised by the names of their DaemonSets and containers, which registries and mirrors keep, and
// kernels by their versions. A Report names what could not be seen, and no finding rests on the
// absence of an object that could not be listed.
//
// Check only reads. Try it:
//
//	weir check cluster
package checks
