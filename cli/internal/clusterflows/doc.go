// Package clusterflows gives a user's machine the flows of all nodes. It uses the cluster's relay if it can. The chart
// installs none by default, so otherwise it runs a relay in this process, with one exec for each agent.
//
// Open returns the same client in both cases.
//
// # Neighbours
//
// cli/internal/kubeclient makes the connections, and pkg/hubble/relay merges the flows.
//
// # Rules
//
// Nothing listens on a port or a socket. The client outlives the pods that it began with.
//
// # Try it
//
//	weir observe --live
package clusterflows
