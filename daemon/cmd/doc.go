// Package cmd is the command weir-agent.
//
// # What
//
// It reads the settings, passes them to the agent's modules, and has the commands
// preflight and cleanup, which undoes what agents changed on the node. A busy agent collects its garbage
// rarely, and an agent at rest returns its unused memory to the node (memory.go).
//
// # Neighbours
//
// It joins the modules of all cells (pkg/X/cell). Only the binary imports it.
//
// # Rules
//
// There is no domain logic here. The cell of a module declares what the module makes
// and when it starts.
//
// # Try it
//
//	go test ./daemon/cmd
//	bin/weir-agent --help
package cmd

//go:generate go test -run Current . -update
