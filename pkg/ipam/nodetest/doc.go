// Package nodetest tests the addresses of pods with real agents, packets and an API server.
//
// # What
//
// Nodes reboot, change their prefixes and find contradictory records.
//
// # Neighbours
//
// test/box starts the nodes, each in a network namespace of its own.
//
// # Rules
//
// A reboot takes away all but the data directory.
//
// # Try it
//
//	make build && WEIR_KERNEL_TESTS=1 go test ./pkg/ipam/nodetest
package nodetest
