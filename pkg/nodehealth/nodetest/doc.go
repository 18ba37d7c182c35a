// Package nodetest tests the probes of other nodes with real agents and real faults.
//
// # What
//
// One node has a neighbour for each kind of fault, so that all are found in the same rounds.
//
// # Neighbours
//
// test/box starts the nodes. The faults are nftables rules in their fabric.
//
// # Rules
//
// All paths are well before the faults, and again after them.
//
// # Try it
//
//	make build && WEIR_KERNEL_TESTS=1 go test -v ./pkg/nodehealth/nodetest
package nodetest
