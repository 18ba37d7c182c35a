// Package nfct reads and writes netfilter's conntrack, which holds the translations of kube-proxy. It encodes
// the messages itself, because vishvananda/netlink can neither write a translation nor read TCP's flags.
//
// List reads all entries, and Put writes one. Block holds packets back meanwhile, in the nftables table
// weir_handover.
//
// # Neighbours
//
// internal/chained/connections reads, and internal/chained/uninstall writes.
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
package nfct
