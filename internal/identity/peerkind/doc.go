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
package peerkind
