// Package folder reads a folder of YAML into a world (offline/simulate), whose connections can then be judged without
// an agent or root. offline/workspace calls it.
//
// Read reads the pods, namespaces, nodes, policies and tests of a folder, and its file lab/outside.yaml, which lists
// outside hosts. It derives pods from workloads. A file or the standard input can stand for the folder.
// Load does the first half of that, and returns the objects as a Snapshot. pkg/source/manifest reads what an agent
// would read, Options.Offline adds workloads and Calico's kinds (contents.go), and offline/testfile reads the tests.
//
// JoinPeers joins the folders of several clusters into one, whose sketch is the whole mesh. Each cluster has its own
// names for the others, and may call itself "default" like all of them. So JoinPeers first finds out what each peer
// calls the other clusters (names.go). It takes that from evidence, and fails if a peer's policies depend on a name for
// which there is none. A cluster with WeirPeer objects has joined exactly those. One without is taken to have joined
// all.
//
// # Rules
//
// If an agent would refuse an object, Read fails: verdicts from a part of the folder would be wrong. A rendered object
// that is refused is listed in Gaps instead, which the caller must show.
//
// # Try it
//
//	bin/weir policy table examples/shop
package folder
