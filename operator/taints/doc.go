// Package taints opens a node for pods once its agent is ready.
//
// # What
//
// If the agent's pod on a Node is ready, the controller removes the taint
// node.weir.net/agent-not-ready, and turns a condition NetworkUnavailable to False.
//
// # Neighbours
//
// The kubelet sets the taint, by registerWithTaints. operator/cmd calls Sync in the leader.
//
// # Rules
//
// It never sets a taint, so a failing agent evicts nothing. A write fails if the Node has changed.
//
// # Try it
//
//	go test ./operator
package taints
