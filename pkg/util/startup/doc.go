// Package startup connects the modules of a program and runs the steps of its start. A
// step runs after the steps that it needs.
//
// # What
//
// A module lists the values that it provides and the steps that it adds to the start. A
// step has a name, a function and the names of the steps that it needs. Start shows the
// running step, and runs the loops that continue after the start.
//
// # Neighbours
//
// The cells (pkg/X/cell) make the modules, daemon/cmd combines them; "weir status" shows
// the running step, "weir-agent hive" prints all steps.
//
// # Rules
//
// One step runs at a time. The order is data: every step names the steps that must run
// before it. A constructor may open and read, but starts nothing, so that a test can make
// a module without running it.
//
// # After a restart
//
// Nothing is kept.
//
// # Try it
//
//	go test ./pkg/util/startup
package startup
