// Package files connects agent and speaker by files, because either must work while the other is down.
//
// The agent writes Served. The speaker writes Status and its plan, and reads both at its own next start.
//
// # Neighbours
//
// internal/service/announce is the agent's side.
//
// # Rules
//
// Each file has one writer and a version. A damaged one changes nothing.
//
// # After a restart
//
// The files count until the next boot, as the kernel's maps do.
package files
