// Package cell is the agent's module for Services.
//
// # What
//
// The module "service": the Balancer and the socket hooks of pkg/service, and their steps.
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
