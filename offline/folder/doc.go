// Package folder reads a folder of YAML into a world (offline/simulate), whose
// connections can then be judged without an agent.
//
// # What
//
// Read reads the pods, namespaces, nodes, policies and tests of a folder, and its file
// lab/outside.yaml, which lists outside hosts. It derives pods from workloads. A file or the
// standard input can stand for the folder.
//
// # Neighbours
//
// pkg/source/filesource reads the files as an agent would, offline/testfile the
// tests. offline/workspace calls it.
//
// # Rules
//
// This needs no agent and no root. If an agent would refuse an object, Read fails:
// verdicts from a part of the folder would be wrong. A rendered object that is refused is
// listed in Gaps instead, which the caller must show.
//
// # Try it
//
//	bin/weir policy table examples/shop
//
// # JOIN cli/internal/peering
//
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
// offline/workspace reads the folders, and offline/simulate makes one world of their sketches.
package folder
