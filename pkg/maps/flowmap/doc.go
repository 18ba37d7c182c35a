// Package flowmap reads the rows of proxied flows (weir_rows).
//
// # What
//
// A row tells the proxy which L7 sets apply to a flow, and who its ends are.
//
// # Neighbours
//
// Written by bpf/lib/legs.h, read by weir-proxy, created by pkg/datapath/pinned when a node
// first needs the proxy.
//
// # Rules
//
// Only the programs write. A row is up to date before a packet of the client reaches the
// proxy. Rows are never deleted: the kernel evicts the least recently used one, and the
// client's next packet restores it.
//
// # After a restart
//
// The map is recognised by its pin <root>/maps/weir_rows. It keeps its size, because a
// running proxy has it open.
//
// # Try it
//
//	go test ./pkg/maps/flowmap
package flowmap
