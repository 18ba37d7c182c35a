// Package folder reads a folder of YAML into a world (pkg/offline/simulate), whose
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
// pkg/filesource reads the files as an agent would, pkg/offline/testfile the
// tests. cli/internal/workspace calls it.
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
package folder
