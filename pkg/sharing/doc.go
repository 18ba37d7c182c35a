// Package sharing is the agent's side of a shared store.
//
// # What
//
// It claims the numbers of this node's label sets and publishes its endpoints. It mirrors the
// numbers and endpoints of all nodes, and tells the ipcache the labels of each address. A set
// whose number here differs from that in the store is moved to the shared one, under traffic.
//
// # Neighbours
//
// Calls a store.Store and is its Mirror. identity/cache asks it for shared numbers,
// endpoint/relabel moves the sets, and pkg/node asks it for the pod at an address.
//
// # Rules
//
//   - A broken connection removes nothing.
//   - After a start, and after the store was replaced, entries that the store lacks stay for
//     Config.Grace, so that the other nodes can write them again.
//   - An address gets its labels by their hash, never by a number. So a number that comes back
//     with another meaning cannot give a pod the wrong labels.
//   - An entry is ignored if it has the address of a node, or one in the prefix of another
//     node than its own. So is a set with a reserved label.
//   - The copy of a peer's pod counts only in a prefix of its node, and with the peer's name as its cluster.
//   - A node does not publish the addresses of its former prefixes.
//   - A new endpoint waits a few seconds until it is published. If the store is slow or takes no write, it starts
//     unpublished, and a new set gets a provisional number. It cannot start if the store may have other
//     labels for its address, nor with a new set before the store was read once.
//     It does not wait until other nodes have read its entry.
//   - If the new labels of a running pod have no number after 2 seconds, its entry is withdrawn. Their claim goes first.
//   - An entry yields to its Pod object 2 seconds after that object has given up the entry's labels.
//   - If the store asks for it, an entry describes its Pod object, so that other nodes need not watch that.
//   - One goroutine claims and releases, and another publishes. Each repeats a write until it succeeds.
//     After a start or a loss the claims come first; otherwise a pod is published while its claim runs.
//     If etcd has no free number, each claim searches until it times out after 10 seconds, and eight run at a time.
//   - An agent that starts with another store, or with none, removes its endpoints from the former one.
//
// # After a restart
//
// The kernel has the addresses of other nodes, and the checkpoint of identities their labels.
// They stay in force until the store answers. A file has their names and named ports.
// Another has the pods that this node has published. Their numbers count if the store does not answer at the start.
//
// # Try it
//
//	go test ./pkg/sharing
//	make build && go test ./test/cluster -run 'Etcd|Store'
package sharing
