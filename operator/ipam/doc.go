// Package ipam gives nodes their pod prefixes from WeirPools.
//
// # What
//
// For each WeirNode that names a pool, the Allocator creates a WeirClaim for each prefix, and
// then writes status.podCIDRs, or status.problem.
//
// # Neighbours
//
// pkg/ipam/clusterpool decides. operator/gc deletes the claims that nobody needs.
//
// # Rules
//
// The caches only say when there is work. Decisions rest on fresh lists, and nothing is kept in
// memory, so the operator may die after any write, and a second one may run beside it.
//
// # Try it
//
//	kubectl get weirpools,weirnodes,weirclaims
package ipam
