// Package dropin makes the runtime call weir-cni after another plugin, without editing that plugin's file, which its
// installer may rewrite at any time.
//
// # What
//
// The drop-in is NETWORK/90-weir.conf, which libcni 1.3 appends to the network of that name. For older runtimes, and
// for files that take no drop-ins, a merged copy of the network sorts before the original and follows it.
//
// # Neighbours
//
// The agent calls Await before it changes anything, and gives Step to pkg/upkeep. Its cleanup calls Remove.
//
// # Rules
//
// The network is the first configuration of the folder, as for a kubelet's runtime. It keeps its name and CNI version.
//
// # Try it
//
//	go test ./internal/chained/dropin
package dropin
