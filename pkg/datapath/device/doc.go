// Package device reads the network devices that connect the node to other machines.
//
// # What
//
// Addresses lists the node's addresses with their devices, LeastMTU finds the MTU that fits
// several devices, and Resolve finds the MAC addresses of neighbours.
//
// # Neighbours
//
// Called by pkg/cluster.
//
// # Rules
//
//   - Everything happens in the network namespace of the calling thread.
//   - No function lists all links, because a CNI ADD would wait for that.
//   - No device is changed. Resolve only makes the kernel send ARP requests and neighbour
//     solicitations, as a packet to the neighbour would.
//
// # After a restart
//
// Nothing is kept.
//
// # Try it
//
//	make build && go test ./test/cluster -run 'MTU|Forged'
package device
