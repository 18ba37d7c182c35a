// Package identity holds the numbers that stand for sets of labels: their
// layout, the reserved table and maps from number to labels.
//
// # What
//
// A NumericIdentity is 32 bits: scope, cluster, number. Reserved numbers have
// fixed labels; the others are given out by identity/cache.
//
// # Neighbours
//
// Read by every layer; it imports only labels.
//
// # Rules
//
// Numbers of a scope other than global are valid only on this node. The zero value means
// no identity, and in policy maps the wildcard peer. Closed is the one reserved number
// without labels: no selector can match it.
//
// # Try it
//
//	go test ./pkg/identity
//
// # JOIN internal/identity/peerkind
//
// Package peerkind tells pods and nodes by their identity numbers, in one place for all programs.
// Agent and proxy must agree on that, because both decide whose DNS answers count.
//
// # Neighbours
//
// The proxy, the flow service, chained mode and pkg/why use it.
//
// # Rules
//
// A reserved identity such as unknown-pod is no pod here: it has no labels that could be trusted.
package identity
