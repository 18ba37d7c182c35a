// Package ipam gives nodes their pod prefixes from WeirPools.
//
// # What
//
// For each WeirNode that names a pool, the Allocator creates a WeirClaim for each prefix, and
// then writes status.podCIDRs, or status.problem.
//
// # Neighbours
//
// operator/ipam decides. operator/gc deletes the claims that nobody needs.
//
// # Rules
//
// The caches only say when there is work. Decisions rest on fresh lists, and nothing is kept in
// memory, so the operator may die after any write, and a second one may run beside it.
//
// # Try it
//
//	kubectl get weirpools,weirnodes,weirclaims
//
// # JOIN pkg/ipam/clusterpool
//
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
package ipam
