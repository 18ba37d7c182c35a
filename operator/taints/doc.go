// Package taints keeps pods off a new node until its agent is ready.
//
// In chained mode, the other plugin makes a node ready, and connects its pods without Weir. So while anything is enforced,
// each new Node that will get an agent has a NoSchedule taint. Admit adds it as the Node is created, because the scheduler
// can be faster than any controller. In every mode, the Controller removes the startup taints of pkg/source/objects once the
// agent's pod is ready.
//
// # Neighbours
//
// operator/webhook calls Admit in every replica. operator/cmd calls Sync in the leader, and FreeAll at an uninstall.
// A chained agent that enforces is ready only while the runtime's CNI configuration has Weir.
//
// # Rules
//
// A Node must be able to join without the operator, so the API server ignores a failure of the webhook. The Controller
// then adds the taint, but only to a Node that is not older than the webhook's configuration and the first label, and only
// once. So an agent that fails later closes no node, and an administrator can remove the taint. A write fails if the Node has changed.
//
// # Try it
//
//	go test ./operator/taints
package taints
