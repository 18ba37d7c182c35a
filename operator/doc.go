// Command weir-operator does the work that a cluster needs once, and not on every node.
//
// # What
//
// It installs the CRDs, refuses wrong policies at admission, and reports the wrong policies
// that are stored. See docs/operator.md.
//
// # Neighbours
//
// It talks only to the API server. operator/cmd joins its parts.
//
// # Rules
//
// Agents check every object themselves, so enforcement never depends on the operator. There
// is no leader: every write is idempotent and conditional, so any number of replicas may
// run.
//
// # Try it
//
//	bin/weir-operator --help
package main
