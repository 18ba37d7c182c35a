// Package nodetest tests the identities of addresses with real agents and real packets.
//
// # What
//
// API servers, unknown pods, gateways, forwarded clients, and Pod objects with foreign addresses.
//
// # Neighbours
//
// test/box starts two nodes, each in a network namespace of its own.
//
// # Rules
//
// A connection that must be denied passes at another point of the same test, so its server is
// known to answer.
//
// # Try it
//
//	make build && WEIR_KERNEL_TESTS=1 go test ./pkg/node/nodetest
package nodetest
