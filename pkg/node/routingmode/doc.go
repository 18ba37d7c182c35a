// Package routingmode lets the agents of a cluster agree on native routing or the tunnel.
//
// # What
//
// A manifest cannot see the cluster to which it is applied. So it says "routing: auto", and all
// agents use the mode in the ConfigMap weir-routing, which the chart creates empty.
// The first agent that knows a mode fills it, by a write that fails if another agent was faster.
//
// # Neighbours
//
// daemon/cmd calls Recall and Settle before it builds the modules, and runs Follow as one of their steps.
//
// # Rules
//
//   - The ConfigMap wins over all that a node remembers. An agent whose settings name a mode writes that into it.
//   - A node knows its mode from the kernel or from its data directory. With that it starts without the API server.
//   - If neither the node nor the ConfigMap has a mode, a new installation gets the tunnel.
//   - An installation is not new if its DaemonSet is older than the ConfigMap. Its agents may be of a release that
//     fills nothing, and a node that waited for them would stop their rollout. So the node guesses native routing,
//     which was their default. A guess is never written to the ConfigMap.
//   - An agent that has started without a mode from the ConfigMap ends if it finds another one there. The next one takes it.
//
// # Try it
//
//	make build && go test ./test/cluster -run Routing
package routingmode
