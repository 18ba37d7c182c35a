// Package wire is made up.
//
// # What
//
// # Neighbours
//
// # Rules
//
// # Try it
//
// # After a restart
package wire
