// Package clusterpool decides which prefixes of a pool a node gets.
//
// # What
//
// Plan takes pools, nodes and claims, and returns the next step for each node that waits.
//
// # Neighbours
//
// operator/ipam reads the state from the API server and takes the steps.
//
// # Rules
//
// A prefix is claimed in one plan, and granted in a later one if its claim overlaps no other.
// So planners that race, or die between two steps, never grant an address twice. A prefix that
// a node has stays taken, also if it is in no pool any more.
//
// # Try it
//
//	go test ./pkg/ipam/clusterpool
package clusterpool
