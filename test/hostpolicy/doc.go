// Package hostpolicy tests host policy with real agents and real packets.
//
// The tests have a single node without routing, two nodes, or a node with real stores.
//
// # Neighbours
//
// test/box starts the nodes, each in a network namespace of its own.
//
// # Rules
//
// A connection that must be denied passes at another point of the same test, so its server is
// known to answer.
package hostpolicy
