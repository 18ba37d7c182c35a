// Package relabel changes the label keys that count for identities, under traffic.
//
// # What
//
// The label filter leaves some keys out of identities. Such a key counts while a policy
// names it. A Mover takes the wanted keys and gives every pod, of this node and of others,
// the identity that follows from them.
//
// # Neighbours
//
// pkg/source/ingest says which keys it needs, and holds a policy back until they count.
// endpoint/metadata and node apply the filter.
//
// # Rules
//
// A key comes or goes only while no policy in the kernel names it. So the old and the new
// identity of a pod have the same verdicts, and the pods may change in any order. One move
// runs at a time, in these steps: all endpoints enforce the present policies; the policy maps
// get the new identities, with their named ports; the pods change; the old identities are
// released. A move that fails is tried again. Renumber takes the same steps for label sets that
// get another number from a shared store.
//
// # After a restart
//
// The policies in the kernel know only the identities that the last agent left. So all pods
// keep their keys until the first move, which waits until all endpoints are built again.
// Restore takes over a move that was interrupted.
//
// # Try it
//
//	go test ./test/node -run FilteredLabel
package relabel
