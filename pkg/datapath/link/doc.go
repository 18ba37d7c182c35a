// Package link manages the two ends of a pod's veth, and reads the devices that connect the node to other machines. All
// functions for the node's side work in the network namespace of the calling thread.
//
// # A pod's veth
//
// CreateVeth makes the pair, ConfigurePod gives the pod's end its addresses and default routes, and CheckPod compares
// them with what they should be. The CNI plugin calls these and AwaitCarrier, and the agent calls the functions that
// manage the host side. Addresses come from pkg/ipam.
//
//   - The host side stays down until the agent exposes the endpoint (SetUp), so nothing passes before programs and
//     policy are in place.
//   - The peer is created in the pod's namespace and never moved: a move costs 12-23 ms.
//   - The host side has no address of its own: no ARP, no generated IPv6 address. The pod's default routes go through
//     169.254.1.1 and fe80::1, which the program on the host side answers for. Pod addresses are not probed for
//     duplicates (nodad), because no other host is on the link.
//   - The pod announces its addresses when its MAC changes (arp_notify, ndisc_notify): a plugin that runs after ours
//     may change it, and the program on the host side learns the MAC from the pod's own frames. The MAC can be changed
//     while the link is up; addresses and routes then stay. If somebody sets the link down for the change, its IPv6
//     addresses and all its routes are lost.
//
// # The node's devices
//
// Addresses lists the node's addresses with their devices, LeastMTU finds the MTU that fits several devices, and
// ResolveNeighbours finds the MAC addresses of neighbours. pkg/node/cluster calls them. None of them lists all links,
// because a CNI ADD would wait for that, and none changes a device. ResolveNeighbours only makes the kernel send ARP
// requests and neighbour solicitations, as a packet to the neighbour would.
//
// # After a restart
//
// Weir recognizes a host side by the mark in its alias (Mark). The mark names the endpoint, the attachment and the pod,
// so that the link can be used without a record. Older versions left only the name, "lxc" and 12 hexadecimal digits
// (HostName). Others may use such names too, so a link without a mark needs another proof. A link is identified by its
// index and that of its peer, because people may rename it.
package link
