// Package simulate is a cluster in memory: pods, nodes, outside hosts and policies, judged without an agent, a kernel
// or root. It is pure, and not a second policy engine: it uses the same functions as the agent. pkg/policy resolves,
// and pkg/policy/explain explains. offline/casefile and "weir policy" fill Worlds, offline/render writes tables and
// differences, and the tests compare with pkg/policy/oracle.
//
// New gives the members of a World the same identities and prefix identities as an agent. The Cluster then judges any
// connection between two of its ends: Decide with the map state that the kernel would hold, Explain with the rules that
// match.
//
// Tables and Diff answer for all connections at once. Regions splits the outside addresses by the policies' blocks.
// Ends that the policies cannot tell apart form a class, and a profile holds the verdicts of one class about another on
// all ports. So the work grows with the number of classes, not with that of pods, addresses or ports.
//
// A Sketch with peers makes one World of several clusters (mesh.go), each of which has its own view of the others
// (view.go).
//
// A connection on which the proxy refuses some requests is limited. Each name or pattern of toFQDNs is a destination of
// its own.
//
// A made-up pod may lack labels of the real one. So a denial is uncertain if further labels could allow the connection,
// and an allow is uncertain if they could isolate the pod or match a deny rule.
//
// An address that nobody has is outside the cluster. A Cluster is not safe for concurrent use.
//
// # Services
//
// Frontends rewrites a question about a Service into the one that a node really asks. Weir leads a pod from every
// address of a Service to a backend, and judges that. If only the default denies the backend, it asks the egress policy
// again for the called address, unless that is a cluster IP (exposed.go). Egress policy sees a DNS cache in place of
// the name servers, and ingress policy may see a node in place of an outside client. pkg/service/standin knows these
// caches.
//
// Other plugins differ. Unless the input installs Weir, as a cluster that is read with --live can,
// "weir policy explain" says that the result depends on the plugin.
//
// # The summary
//
// The table of a real cluster has hundreds of columns, so Summary tells on one screen what the policies leave open. It
// has four sections: unprotected workloads, what the internet reaches, what reaches the internet, and the namespaces.
// WriteSummary cuts them to a width and a few lines each. Remote releases and made-up pods are named, but count neither
// as isolated nor as unprotected. The summary speaks of policies only: whether a route leads from the internet to a pod
// is not known.
package simulate
