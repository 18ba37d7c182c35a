// Package tunnel manages the node's VXLAN device, weir_vxlan.
//
// # What
//
// One device serves all other nodes: it is "external", so a program chooses the outer header of
// each packet (bpf/bpf_overlay.c). Ensure makes the device, Open lets it pass packets, and Remove
// deletes it.
// A segment that skips the device (bpf/lib/vxlan.h) is not in the sender's counters for it, and its tc filters do not see it.
//
// # Neighbours
//
// Called by pkg/node/cluster, which attaches the programs between Ensure and Open.
//
// # Rules
//
//   - Everything happens in the network namespace of the calling thread.
//   - A new device is down, so it takes no packet before it has its programs.
//   - The device has copies of the node's addresses. So a packet that netfilter masquerades into
//     the tunnel gets an address that other nodes know.
//   - A device of another program is never changed.
//
// # After a restart
//
// The device is recognised by its name, and stays as it is unless its port differs.
//
// # Try it
//
//	make build && go test ./test/cluster -run Tunnel
package tunnel
