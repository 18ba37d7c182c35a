// Package uninstall detaches Weir from another plugin's pods without breaking their direct and Service
// connections.
//
// The programs first stop dropping, and leave new flows to kube-proxy. The proxy drains, and its last
// connections are reset. Then netfilter takes over the translation of each open Service connection, and the
// programs are detached.
//
// # Neighbours
//
// weir-agent cleanup calls it, and afterwards removes pins and files.
//
// # Rules
//
// No agent may run. During its hand-over a TCP connection loses the packets of some milliseconds.
// A kernel without nftables cannot hold packets back, so there a packet in that moment may reset its connection.
//
// # After a restart
//
// Each step can be repeated. After a kill in the hand-over, the connections of one batch wait for the next run.
//
// # Try it
//
//	make build && WEIR_KERNEL_TESTS=1 go test ./test/chained -run Uninstall
package uninstall
