// Package cell is the agent's module for metrics.
//
// # What
//
// The module "metrics": a server for Prometheus, with values of the modules that count.
//
// # Neighbours
//
// It takes values of other modules, and gives metrics.Calls to the API.
//
// # Rules
//
// Wiring only: constructors open and read, steps start. Without an address nothing runs.
//
// # After a restart
//
// The counters of packets go on; they are the kernel's.
//
// # Try it
//
//	bin/weir-agent hive
//	go test ./daemon/cmd -run TestEachModuleStartsAlone
package cell
