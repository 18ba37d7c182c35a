// Package unmanaged finds and restarts the pods of a cluster that Weir did not connect, or whose
// addresses are outside their node's prefixes.
//
// # What
//
// Find compares the running pods with the endpoints of each node's agent. Restart evicts the pods that were found.
//
// # Neighbours
//
// "weir check unmanaged" calls it. cli/remote reaches the cluster.
//
// # Rules
//
// A pod is evicted only if the ready agent of its node lacks it or warns of its address, a controller creates it again, and it still has the UID
// that was found. The API server checks the PodDisruptionBudgets.
//
// # Try it
//
//	weir check unmanaged
package unmanaged
