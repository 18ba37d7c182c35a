// Package drift tests that an agent repairs its kernel objects, and leaves them alone at a restart.
//
// # What
//
// One test removes and alters each object of the drift table in DESIGN.md under traffic, and
// prints how long the damage lasted. Another restarts an agent with 100 endpoints.
//
// # Neighbours
//
// test/box starts the nodes.
//
// # Rules
//
// Times are printed, never asserted. Rows with an event run with regular checks an hour apart.
//
// # Try it
//
//	make build && go test -v ./test/drift
package drift
