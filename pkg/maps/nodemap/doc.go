// Package nodemap holds the neighbours whose pods are reached without the node's stack
// (weir_nodes), and the nodes behind the tunnel (weir_tunnels).
//
// # What
//
// A longest-prefix-match trie from the pod prefix of another node to that node's link, address
// and MAC, for both families. Tunnels leads from the pod prefixes and addresses of a node to
// the outer addresses of its packets; it is empty on a node without a tunnel. Forwarding has the
// maps for bpf/lib/clients.h and labels.h, which pkg/service writes. Datagrams has the programs of
// bpf/bpf_datagrams.c.
//
// # Neighbours
//
// Written by pkg/node/cluster, read by bpf/lib/bypass.h and bpf/lib/tunnel.h.
//
// # Rules
//
// A device has the uplink program before an entry names it; the caller keeps that order.
// Packets of a prefix without an entry pass the stack.
//
// # After a restart
//
// The maps are recognised by their pin paths below <root>/maps. Their entries stay in force.
//
// # Try it
//
//	go test ./pkg/maps/nodemap
package nodemap
