// Package cell is the agent's module for the Observer API.
//
// # What
//
// The module "observer": gRPC on a unix socket and, if an address is set, on TCP with mutual TLS.
//
// # Neighbours
//
// It takes values of other modules, and gives none.
//
// # Rules
//
// Wiring only. The socket gets the mode and group of the REST socket.
//
// # Try it
//
//	bin/weir-agent hive
package cell
