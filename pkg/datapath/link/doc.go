// Package link makes, configures, finds and deletes the two ends of a pod's veth.
//
// # What
//
// CreateVeth makes the pair with the peer born in the pod's namespace;
// ConfigurePod gives that peer its addresses and default routes; CheckPod
// compares them with what they should be; the other functions manage the host side.
//
// # Neighbours
//
// The CNI plugin calls CreateVeth, ConfigurePod, AwaitCarrier and CheckPod; the agent
// calls the host-side functions. Addresses come from pkg/ipam.
//
// # Rules
//
//   - The host side stays down until the agent exposes the endpoint (SetUp), so
//     nothing passes before programs and policy are in place.
//   - The peer is created in the pod's namespace and never moved: a move costs
//     12-23 ms.
//   - The host side has no address of its own: no ARP, no generated IPv6
//     address. The pod's default routes go through 169.254.1.1 and fe80::1, which
//     the program on the host side answers for. Pod addresses are not probed
//     for duplicates (nodad), because no other host is on the link.
//   - The pod announces its addresses when its MAC changes (arp_notify, ndisc_notify): a
//     plugin that runs after ours may change it, and the program on the host side learns
//     the MAC from the pod's own frames. The MAC can be changed while the link is up;
//     addresses and routes then stay. If somebody sets the link down for the change, its
//     IPv6 addresses and all its routes are lost.
//   - Host-side functions work in the network namespace of the calling thread.
//
// # After a restart
//
// Weir recognizes a host side by the mark in its alias (Mark). The mark names the
// endpoint, the attachment and the pod, so that the link can be used without a record.
// Older versions left only the name, "lxc" and 12 hexadecimal digits (HostName). Others
// may use such names too, so a link without a mark needs another proof. A link is
// identified by its index and that of its peer, because people may rename it.
//
// # Try it
//
//	go test ./pkg/datapath/link
//
// # JOIN pkg/datapath/device
//
// Package device reads the network devices that connect the node to other machines.
//
// # What
//
// Addresses lists the node's addresses with their devices, LeastMTU finds the MTU that fits
// several devices, and Resolve finds the MAC addresses of neighbours.
//
// # Neighbours
//
// Called by pkg/node/cluster.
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
package link
