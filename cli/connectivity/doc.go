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
// "weir check connectivity" calls it, and cli/remote reaches the cluster.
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
package connectivity
