// Package checks examines a Kubernetes cluster for "weir check": whether Weir fits it, whether its network works, and
// which pods Weir has missed. It reaches the cluster through cli/kubeclient.
//
// # Before the installation
//
// Survey tells from the API server alone whether chained mode fits a cluster, and it only reads. The API shows neither
// the CNI configuration of a node nor its kernel's features. So plugins are recognised by the names of their DaemonSets
// and containers, which registries and mirrors keep, and kernels by their versions. A Report names what could not be
// seen, and no finding rests on the absence of an object that could not be listed.
//
// # The network
//
// Connectivity starts a client and a server on each node that has an agent. Each client downloads a file from the
// servers, directly and through a Service, and tries a port that a NetworkPolicy denies. For each cell with the wrong
// result, the flows of both agents tell where the connection ended. The report names the rule that dropped it, or else
// the last place where it was seen.
//
// The pods use the agents' image and pull secrets, and no privileges. They are in a new namespace, which is deleted
// also after a failure. A client tries the servers of at most 20 nodes, so the work grows with the nodes and not with
// their square.
//
// # Unmanaged pods
//
// FindUnmanaged compares the running pods with the endpoints of each node's agent. It finds those that Weir did not
// connect, or whose addresses are outside their node's prefixes, and RestartUnmanaged evicts them. A pod is evicted
// only if the ready agent of its node lacks it or warns of its address, a controller creates it again, and it still has
// the UID that was found. The API server checks the PodDisruptionBudgets.
//
// # Try it
//
//	weir check cluster
//	weir check connectivity
//	weir check unmanaged
package checks
