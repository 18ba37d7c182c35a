// Package simulate is a cluster in memory: pods, nodes, outside hosts and
// policies, judged without an agent, a kernel or root.
//
// # What
//
// New gives the members of a World the same identities and prefix identities as an agent.
// The Cluster then judges any connection between two of its ends: Decide with the map
// state that the kernel would hold, Explain with the rules that match.
//
// Tables and Diff answer for all connections at once. Regions splits the outside addresses
// by the policies' blocks. Ends that the policies cannot tell apart form a class, and a
// profile holds the verdicts of one class about another on all ports. So the work grows
// with the number of classes, not with that of pods, addresses or ports.
//
// A Sketch with peers makes one World of several clusters (mesh.go), each of which has its own
// view of the others (view.go).
//
// A connection on which the proxy refuses some requests is limited. Each name or pattern of
// toFQDNs is a destination of its own.
//
// A made-up pod may lack labels of the real one. So a denial is uncertain if further labels could allow the connection,
// and an allow is uncertain if they could isolate the pod or match a deny rule.
//
// # Neighbours
//
// policy resolves, policy/explain explains. offline/casefile and "weir policy"
// fill Worlds, offline/render writes tables and differences; the tests compare with
// policy/oracle.
//
// # Rules
//
// Pure, and not a second policy engine: it uses the same functions as the agent. An
// address that nobody has is outside the cluster. A Cluster is not safe for concurrent
// use.
//
// # Try it
//
//	go test ./pkg/offline/simulate
package simulate
