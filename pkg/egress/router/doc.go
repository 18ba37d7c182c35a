// Package router keeps the egress gateway policies in force on one node.
//
// From the policies, the nodes and the local endpoints, a Router derives the whole state of the kernel, and lets a
// kernel.Writer write the difference.
//
//	repository, nodes -> plan --+-> exits: the gateway of each, and this node's address for it --+
//	Follower -------------------+                                                                +-> kernel.State
//	endpoints ---------------------> groups of pods with the same exits -------------------------+
//
// pkg/endpoint/regenerator calls Route, pkg/datapath/upkeep runs the Step, and the API reads Status and ExitOf.
// pkg/node/cluster tells which prefixes are those of pods.
//
// # Failover
//
// A Follower tells which gateway to use for a policy with several candidates. It asks the node's own speaker, through
// files (pkg/service/announce), so a failover needs no API server. It offers the policies to the speaker, and reads the
// gateways that it names. Policies with the same moving address become one group, because their replies reach one node.
//
// All speakers rank the candidates by their health, and then by a hash of the address or the policy. With BGP, a
// successor's route has a lower MED, so it wins while the router still holds the dead one.
//
// Any candidate translates to the right address or drops, so a guess is safe. Without a word of its speaker, a node
// keeps its last gateway, or takes the one that healthy speakers choose. It then avoids itself, because the other
// speakers do.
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
// Nothing is stored. If a lost policy may select a pod whose routes would change, its former destinations become
// unreachable. The speaker keeps the former agent's groups until the first Offer.
package router
