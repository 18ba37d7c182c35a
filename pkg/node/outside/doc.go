// Package outside carries out the setting outside-traffic, which takes packets between pods and hosts
// beyond the cluster around the node's stack.
//
// A node port pays for Weir's programs and for the whole forwarding path, and only leaving that path
// saves much. But the stack does things that the programs of bpf/bpf_outside.c cannot. So each check
// looks for Obstacles first, and while there is one, all packets keep to the stack.
//
// Only the stack applies IPsec, the guards of encryption, and the marks that a firewall sets for
// routing rules. The programs see a route's MTU only if it is locked. They read the translation from
// netfilter's entries, by an unstable interface that needs BTF, and call functions that Linux 6.1 lacks.
//
// # Neighbours
//
// pkg/node/cluster runs Exits.Ensure as a step, and keeps its program on the uplinks while the exits are in
// use. The package exitmap has the maps.
//
// # Rules
//
//   - nf_conntrack_tcp_be_liberal is set before a packet takes the shortcut. It is never set back, also
//     not by a cleanup: netfilter would call the segments of open connections invalid.
//     The setting is needed because netfilter misses the sequence numbers of the packets that skip it.
//   - The configuration is written before the programs, and cleared after them.
//   - Netfilter gets an entry for each connection that bypasses the stack before that bypass ends.
//     The entry says that the connection is established.
//
// # After a restart
//
// The programs stay while no agent runs, and nobody looks for obstacles meanwhile.
//
// # Try it
//
//	make build && WEIR_KERNEL_TESTS=1 go test ./test/services -run OutsideTraffic
package outside
