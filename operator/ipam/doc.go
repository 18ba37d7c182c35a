// Package ipam gives nodes their pod prefixes from WeirPools.
//
// Plan takes pools, nodes and claims, and returns the next step for each WeirNode that names a pool and waits. The
// Allocator reads that state from the API server and takes the steps: it creates a WeirClaim for each prefix, and then
// writes status.podCIDRs, or status.problem. operator/gc deletes the claims that nobody needs.
//
// # Rules
//
// The caches only say when there is work. Decisions rest on fresh lists, and nothing is kept in memory, so the operator
// may die after any write, and a second one may run beside it.
//
// A prefix is claimed in one plan, and granted in a later one if its claim overlaps no other. So planners that race, or
// die between two steps, never grant an address twice. A prefix that a node has stays taken, also if it is in no pool
// any more.
//
// # Try it
//
//	kubectl get weirpools,weirnodes,weirclaims
package ipam
