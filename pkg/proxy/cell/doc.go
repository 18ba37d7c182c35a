// Package cell is the agent's module for the proxy.
//
// # What
//
// The module "proxy": the Manager of pkg/proxy, and the release of unused L7 sets.
//
// # Neighbours
//
// pkg/endpoint/cell gives the Manager to the regenerator.
//
// # Rules
//
// Wiring only. The Manager runs before the first build, because a build may wait for it.
//
// # Try it
//
//	bin/weir-agent hive
package cell
