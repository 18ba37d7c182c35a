// Package lint is made up.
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
package lint
