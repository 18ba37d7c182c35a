// Package cell is the agent's module for the data plane.
//
// # What
//
// The module "datapath": the kernel's maps, the orchestrator with its loader, and the
// tasks that repair the maps and remove old programs while the agent runs. If no program
// can be loaded, the agent starts all the same, and the programs of the last agent keep
// running.
//
// # Neighbours
//
// It provides the maps and the orchestrator to the cells of policy, endpoint, flow
// and api.
//
// # Rules
//
// Wiring only: constructors open and read, steps start.
// Missing pins are restored before any map is opened. Otherwise a new, empty map would
// replace one that running programs use.
//
// # After a restart
//
// Maps and programs stay when the agent stops.
//
// # Try it
//
//	bin/weir-agent hive
//	go test ./daemon/cmd -run TestEachModuleStartsAlone
package cell
