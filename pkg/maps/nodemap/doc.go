// Package nodemap holds the neighbours whose pods are reached without the node's stack
// (weir_nodes).
//
// # What
//
// A longest-prefix-match trie from the pod prefix of another node to that node's link, address
// and MAC, for both families.
//
// # Neighbours
//
// Written by pkg/cluster, read by bpf/lib/bypass.h.
//
// # Rules
//
// A device has the uplink program before an entry names it; the caller keeps that order.
// Packets of a prefix without an entry pass the stack.
//
// # After a restart
//
// The map is recognised by its pin path <root>/maps/weir_nodes. Its entries stay in force.
//
// # Try it
//
//	go test ./pkg/maps/nodemap
package nodemap
