// Package flows tests flows, their export and their metrics with real packets.
//
// # What
//
// One lab of two nodes serves all checks, which use the command weir and promtool.
//
// # Neighbours
//
// test/box starts the lab; make deps installs promtool.
//
// # Rules
//
// WEIR_SOAK=1 also waits for the sweep of a closed connection, and checks the names of 200 pods
// that get one address in turn. It replays their 100,000 flows with a changed policy; -v prints the time.
//
// # Try it
//
//	go test ./test/flows
package flows
