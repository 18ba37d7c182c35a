// Package remote reaches the agents of a Kubernetes cluster.
//
// # What
//
// It lists the agents' pods and runs commands in them. Statuses asks all nodes.
//
// # Neighbours
//
// "weir status --all-nodes" and the packages of "weir check" call it. It runs kubectl, so it has the user's rights, and
// weir links no Kubernetes client.
//
// # Rules
//
// Each call has a time limit. An agent that does not answer fails only its own part of a result.
//
// # After a restart
//
// Nothing is kept.
//
// # Try it
//
//	weir status --all-nodes
package remote
