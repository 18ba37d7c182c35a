// Package podcopies publishes the Pods that no node describes, so that an agent need not watch those of other nodes.
//
// # What
//
// An entry in a WeirEndpointSlice describes its pod. A Publisher writes a copy of every other Pod into slices
// without a node: of pods that have no agent or one with another store, that use the network
// or ports of their node, that are pending or have ended, or whose entry is out of date.
//
// A copy has the facts of the Pod and no identity, because only an agent knows its label filter.
//
// # Neighbours
//
// operator/cmd calls Sync in the leader. The caches are those of operator/gc. pkg/k8s reads the copies in the agent.
//
// # Rules
//
//   - Copies, entries and renewals are of one kind, so one watch brings them in their order. An agent has
//     the entry before it loses the copy.
//   - The slice named pods makes the nodes describe their pods. Copies begin once each node with entries does, and
//     end ten minutes after the last description.
//   - That slice is renewed only after a pass that has written all that was due, and only after the
//     cache has seen the last renewal. So the second renewal after any event says that the slices have all Pods again.
//   - A copy that contradicts an entry is checked with the server first, because the cache of Pods may be behind the node.
//   - A copy never moves to another slice, and an empty slice stays. Agents take a deleted slice for damage.
//
// # Try it
//
//	go test ./operator/podcopies
package podcopies
