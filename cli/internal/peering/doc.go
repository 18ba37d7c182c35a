// Package peering joins the folders of several clusters into one, whose sketch is the whole mesh.
//
// Each cluster has its own names for the others, and may call itself "default" like all of them. So
// Join first finds out what each peer calls the other clusters (names.go). It takes that from
// evidence, and fails if a peer's policies depend on a name for which there is none.
//
// A cluster with WeirPeer objects has joined exactly those. One without is taken to have joined all.
//
// # Neighbours
//
// cli/internal/workspace reads the folders, and pkg/offline/simulate makes one world of their sketches.
//
// # Try it
//
//	bin/weir policy table examples/mesh/east
package peering
