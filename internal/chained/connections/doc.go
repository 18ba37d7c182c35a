// Package connections finds the open connections of pods, and tells the programs who opened each. Without that,
// a server that speaks first would be judged as a client.
//
// List asks netfilter's conntrack, which knows directions and translations. Where netfilter has missed the
// handshake, the pod's sockets decide. Import writes the result into Weir's conntrack.
// The list is held in memory, so a node with many open connections needs more memory while it is made.
//
// # Neighbours
//
// internal/chained/adopt imports, and internal/chained/impact reports.
//
// # Rules
//
// An imported entry has no revision, so it allows nothing: its next packet is judged. Proxied flows are never
// touched.
//
// # After a restart
//
// The entries stay, and a second import leaves them as they are.
//
// # Try it
//
//	make build && WEIR_KERNEL_TESTS=1 go test ./test/chained -run Adopt
package connections
