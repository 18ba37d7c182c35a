// Package ownership hides from the code of endpoints who owns the links and addresses of pods.
//
// Owner has two implementations: Weir here, and Owner in internal/chained/foreign.
//
// # Neighbours
//
// pkg/endpoint/cell chooses one, for creator, regenerator, survey, restorer and repair.
//
// # Rules
//
// These packages change links and routes, and take leases, only through the Owner.
package ownership
