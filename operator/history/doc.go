// Package history is the operator's controller of WeirHistories. It gives each agent an object and its room,
// notes when the agent's pod is gone for good, and later folds the object into the archives.
//
// It follows the agents' pods and not the Nodes, because a Node that never had an agent has lost nothing.
// Each write names the version that it has read, so several replicas need no leader.
//
// Departed nodes expire by the operator's own clock.
package history
