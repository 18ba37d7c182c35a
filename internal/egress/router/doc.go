// Package router keeps the egress gateway policies in force on one node.
//
// From the policies, the nodes and the local endpoints, a Router derives the whole state of the kernel,
// and lets a kernel.Writer write the difference.
//
//	repository, nodes -> plan --+-> exits: the gateway of each, and this node's address for it --+
//	failover.Follower ----------+                                                                +-> kernel.State
//	endpoints ---------------------> groups of pods with the same exits -------------------------+
//
// # Neighbours
//
// pkg/endpoint/regenerator calls Route, pkg/upkeep runs the Step, and the API reads Status and ExitOf.
// pkg/cluster tells which prefixes are those of pods.
//
// # Rules
//
//   - A pod has its routes before a build gives it its policy or its network.
//   - Each sync covers all endpoints, so one serves a burst of new pods.
//   - The speaker hears that this node can be a gateway only when its rules are in the kernel.
//   - Nothing is written before the endpoints are restored.
//
// # After a restart
//
// Nothing is stored. If a lost policy may select a pod whose routes would change, its former
// destinations become unreachable.
package router
