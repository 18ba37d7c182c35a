// Package cell is the agent's module for this node and the other nodes.
//
// # What
//
// The module "node": address leases, the addresses of nodes, and the steps that maintain
// the settings that pods need on this node and the routes to other nodes.
//
// # Neighbours
//
// Clean-up undoes the same steps (Config.Upkeep).
//
// # Rules
//
// Wiring only: constructors open and read, steps start.
// Addresses of the node, its routers and known nodes are not leased.
//
// # After a restart
//
// Leases of this boot are read when the module is made.
//
// # Try it
//
//	bin/weir-agent hive
//	go test ./daemon/cmd -run TestEachModuleStartsAlone
package cell
