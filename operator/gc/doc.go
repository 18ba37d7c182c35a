// Package gc deletes the objects of Weir's own kinds that nobody needs any more.
//
// # What
//
// A Collector deletes the WeirNodes and slices of Nodes that are gone, the entries of Pods that
// are gone, the identities that no slice names, and the claims that their holders do not use.
//
// # Neighbours
//
// operator/cmd calls Sync regularly in the leader. A pass reads the caches of pkg/k8s, so it sends
// no request while nothing is due. docs/operator.md has the periods.
//
// # Rules
//
//   - An object goes only if every pass of a whole period found it unneeded. A failed list
//     starts all periods again, and so does a new leader. No time of another machine counts.
//   - Before a deletion, the caches that say whether the object is needed catch up with the server,
//     and are asked again. If one cannot, the pass ends.
//   - An empty list proves nothing, so it deletes nothing.
//   - The slices of a mesh's peer name no local Node or Pod. They stay while their WeirPeer exists.
//   - Each write fails if its object has changed or was made anew since the cache saw it.
//   - A claim is marked as expiring one period before it goes. Nobody begins to use such a
//     claim, and it loses the mark if its holder has begun to use it before.
//   - If an agent begins to use an identity just as it is deleted, the agent creates it again with the same number.
//
// # Try it
//
//	go test ./operator
package gc
