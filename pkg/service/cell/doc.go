// Package cell is the agent's module for Services.
//
// # What
//
// The module "service": the Balancer of pkg/service and the step that runs it.
//
// # Neighbours
//
// pkg/api/cell lists its Services.
//
// # Rules
//
// Wiring only. The step waits for the restored endpoints, because they are backends, and
// because programs of an older version cannot translate replies.
//
// # Try it
//
//	bin/weir-agent hive
package cell
