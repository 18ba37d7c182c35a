// Package chained tests chained mode with real agents.
//
// # What
//
// Debian's CNI plugins, or routed veths with source rules, connect the pods.
//
// # Neighbours
//
// test/box starts the node.
//
// # Rules
//
// The tests need root and the binaries of make build.
//
// # After a restart
//
// Nothing is kept.
//
// # Try it
//
//	WEIR_KERNEL_TESTS=1 go test ./test/chained
package chained
