// Package peers tells an agent the other clusters of its mesh, and proves this node's paths to them.
//
// The operator has copied their nodes into the own API server, so an agent never reads a peer's. A Watcher reads the
// WeirPeers and WeirPeerNodes, checks them against the nodes of this cluster (admit.go), and writes the rest into the
// tables. It warns of a peer that is not up to date (warnings.go).
//
// # Neighbours
//
// pkg/k8s has the watches, which run only while there is a peer. pkg/node/cluster makes routes, the tunnel and the
// identity unknown-peer-pod from the tables, and pkg/sharing reads the copies of the pods. Without a peer, an agent
// asks only once, at its start, whether the kind WeirPeer exists. An agent takes part in a mesh only if it has the
// store crd, its routing is not off, and it is not chained.
//
// # Paths
//
// The operator's probes say nothing about other nodes than its own, and stop with it. So each agent probes the nodes of
// peers that have backends for itself (prober.go), and its load balancer takes a backend without a proved path only as
// the last resort.
//
// A probe goes from this node's address in its pod prefix to that of the other node. It therefore needs the routes, the
// tunnel and the keys that pods need, in both directions. A round of probes begins every two seconds, and uses TCP port
// 4240.
//
// # Rules
//
//   - This cluster keeps its addresses and its name, whatever a peer claims.
//   - Of two peers with the same addresses, the older one keeps them.
//   - A failure removes nothing. Only an answer of the API server does.
//   - The time of a last contact is by another clock, so only its changes count.
//   - A round costs at most 64 probes for each peer and family, however many nodes that has (sweep.go).
//   - Without a shared Service no probe is sent.
//
// # After a restart
//
// DATA-DIR/mesh-peers.json has the ranges, the nodes and which peers are outdated. They count while the kinds cannot be
// read. STATE-DIR/mesh-paths.json has the proved paths. Without it, a round comes before the first choice.
package peers
