// Package nfct reads and changes what the kernel itself knows of connections: netfilter's conntrack, which holds the
// translations of kube-proxy, and TCP sockets. It encodes the messages itself, because vishvananda/netlink can neither
// write a translation nor read TCP's flags.
//
// List reads all entries of conntrack, and Put writes one, only into the default zone. Block holds packets back
// meanwhile, in the nftables table weir_handover. pkg/chained/connections uses them.
//
// Sockets lists the TCP connections of the caller's network namespace with their directions, by the netlink family
// sock_diag. Socket.Reset names a socket by its cookie, so it never hits a later one with the same ports.
// pkg/hostpolicy resets the connections that were made between a boot and the agent's start, if its policy denies them.
//
// # After a restart
//
// Blocks outlive their process, until UnblockAll.
//
// # Try it
//
//	make build && WEIR_KERNEL_TESTS=1 go test ./test/chained -run Uninstall
package nfct
