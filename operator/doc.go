// Command weir-operator does the work that a cluster needs once, and not on every node.
//
// # What
//
// It installs the CRDs, refuses wrong policies at admission, and reports the wrong policies
// that are stored. With --own-kinds it also gives nodes their pod prefixes, counts the nodes that
// enforce a policy, and deletes unused objects. See docs/operator.md.
//
// # Neighbours
//
// It talks only to the API server. operator/cmd joins its parts.
//
// # Rules
//
// Agents check every object themselves, so enforcement never depends on the operator. Every
// write is idempotent and conditional, so any number of replicas may run. The election of a
// leader for the controllers only saves work and conflicts.
//
// # Try it
//
//	bin/weir-operator --help
//	make build && go test ./operator
package main
