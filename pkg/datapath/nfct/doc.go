// Package nfct reads and writes netfilter's conntrack, which holds the translations of kube-proxy. It encodes
// the messages itself, because vishvananda/netlink can neither write a translation nor read TCP's flags.
//
// List reads all entries, and Put writes one. Block holds packets back meanwhile, in the nftables table
// weir_handover.
//
// # Neighbours
//
// pkg/chained/connections reads, and pkg/chained/connections writes.
//
// # Rules
//
// Put writes only into the default zone.
//
// # After a restart
//
// Blocks outlive their process, until UnblockAll.
//
// # Try it
//
//	make build && WEIR_KERNEL_TESTS=1 go test ./test/chained -run Uninstall
//
// # JOIN internal/linux/sockdiag
//
// Package sockdiag lists and resets TCP connections by the netlink family sock_diag.
//
// Connections returns the connections of the caller's network namespace, with their directions.
//
// # Neighbours
//
// pkg/hostpolicy resets those that were made between a boot and the agent's start, if its policy denies them.
//
// # Rules
//
// Reset names a socket by its cookie, so it never hits a later one with the same ports.
package nfct
