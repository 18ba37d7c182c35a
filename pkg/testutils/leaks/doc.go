// Package leaks fails the tests of a package if they leave goroutines behind.
//
// # What
//
// Check runs the tests, and then waits for the end of all goroutines that they have started.
//
// # Neighbours
//
// Called by TestMain of every package that starts goroutines; test/arch makes sure of that.
//
// # Rules
//
// A test closes what it opens. Goroutines that a package starts at its initialisation do not count.
//
// # After a restart
//
// It has no state.
//
// # Try it
//
//	go test ./pkg/testutils/leaks
package leaks
