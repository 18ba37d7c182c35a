// Package cell is the agent's module for Services.
//
// # What
//
// The module "service": the Balancer, socket hooks and node ports of pkg/service, the health
// checks and announced addresses of load balancers, and their steps.
//
// # Neighbours
//
// pkg/api/cell lists its Services.
//
// # Rules
//
// Wiring only. The steps wait for the restored endpoints, because they are backends, and
// because programs of an older version cannot translate replies.
//
// # Try it
//
//	bin/weir-agent hive
package cell
