// Package podnet finds the links of pods by entering the runtime's network namespaces, so it needs no knowledge
// of the plugin that made them.
//
// Links lists each link with its addresses, and with its peer on the node if it is a veth.
//
// # Neighbours
//
// internal/chained/adopt matches the links with Pods.
//
// # Rules
//
// Indexes repeat in each namespace, so a peer counts only together with the id of its namespace. Nothing is
// changed.
//
// # Try it
//
//	make build && WEIR_KERNEL_TESTS=1 go test ./test/chained -run Adopt
package podnet
