// Package paths proves this node's paths to the nodes of peers that have backends.
//
// The operator's probes say nothing about other nodes than its own, and stop with it. So each agent asks for itself,
// and its load balancer takes a backend without a proved path only as the last resort.
//
// A probe goes from this node's address in its pod prefix to that of the other node. It therefore needs the routes,
// the tunnel and the keys that pods need, in both directions.
//
// A round of probes begins every two seconds, and uses TCP port 4240.
//
// # Rules
//
//   - A round costs at most 64 probes for each peer and family, however many nodes that has (sweep.go).
//   - Without a shared Service nothing is sent.
//
// # After a restart
//
// STATE-DIR/mesh-paths.json has the proved paths. Without it, a round comes before the first choice.
package paths
