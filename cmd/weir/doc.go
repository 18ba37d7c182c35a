// Command weir tests network policies and talks to the node agent.
//
// main only calls cli/cmd, from a path for which "go install" names the program weir.
//
// # Neighbours
//
// cli/cmd has the commands.
//
// # Rules
//
// go.mod has no replace or exclude directive: "go install" refuses a module with one.
//
// # Try it
//
//	go run ./cmd/weir policy table examples/shop
package main
