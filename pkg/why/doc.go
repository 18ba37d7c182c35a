// Package why finds the rule that allows or denies a connection.
//
// # What
//
// It finds the two ends of a question (an endpoint, another pod, a node or an address),
// and judges the connection with the policies in force, without sending a packet. If an end
// is a Service, an Ingress, an outside host, a CIDR or the world, package target lists the
// connections. A workload stands for its pods, and a frontend for its backends, each with the source
// that it sees. A recorded flow is judged with the identities that it had.
//
// # Neighbours
//
// Reads the policy repository, the endpoints, the ipcache and the tables of pods and
// nodes. "weir why" calls it through the API.
//
// # Rules
//
// The answer is the same as that of the data plane, because it uses the same resolver and
// the same identities. A pod that uses the network of its node is treated as the node.
// If another node enforces the policy of an end, its verdict is predicted from this node's copy of
// pods and policies, or left "unknown". cli/bothends asks that node instead.
// The verdict of a pod in another cluster is never predicted.
//
// # After a restart
//
// Nothing is kept.
//
// # Try it
//
//	go test ./pkg/why ./test/node -run 'Why|N64'
package why
