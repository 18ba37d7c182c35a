// Package cell is the agent's module for host policy.
//
// # What
//
// The module "host-policy": the Enforcer and the Programs of pkg/hostpolicy, and their steps.
//
// # Neighbours
//
// pkg/api/cell asks the Enforcer for weir why.
//
// # Rules
//
// Wiring only. The Enforcer is made before the endpoints are restored, which frees all slots
// without an owner. It starts after that, when their identities are known.
//
// # Try it
//
//	bin/weir-agent hive
package cell
