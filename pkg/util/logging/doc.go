// Package logging is the agent's log, with a level for each module.
//
// # What
//
// A Log writes slog lines as text or JSON. Its levels can change while the agent runs. It
// keeps the newest lines in memory, for weir log show and weir sysdump.
//
// # Neighbours
//
// daemon/cmd makes the Log. hive gives each module a logger with the attribute "module",
// which chooses the level. pkg/api reads the lines and changes the levels.
//
// # Rules
//
// Only the handler's Enabled applies the levels. The audit trail calls Handle directly, so
// no level hides it.
//
// # After a restart
//
// The setting log-level applies again, and the lines in memory are gone.
//
// # Try it
//
//	go test ./pkg/util/logging
package logging
