// Package kernel writes the egress gateway into the kernel: a VXLAN device, routing rules, routes and
// an nftables table.
//
// The pod's own node chooses the egress address, and each packet carries that choice as its inner
// destination MAC. So a gateway knows no pods, and cannot lag behind a new one.
//
//	pod -> rule 90 -> table of its group -> weir_egress ===> weir_egress -> SNAT by the MAC -> outside
//	pod <---------------------------------- weir_egress <=== weir_egress <- rule 89, by mark <- outside
//
// A Writer puts a State in force, and finds what others have changed.
//
// # Neighbours
//
// pkg/egress/router makes the State. The table of pkg/datapath/ruleset lets the device's packets
// pass, and drops its plaintext under encryption.
//
// # Rules
//
//   - A route and an nftables rule each keep a selected packet from another way, so one missing object
//     leaks nothing. A destination has an unreachable route behind its route into the device.
//   - The inner MACs have the multicast bit. Linux forwards such a packet only if a rule knows it.
//   - The routes of a table are disjoint, and keep their MAC. Other destinations or addresses get a new
//     table, which is filled before a rule names it. Only the gateway changes in place.
//   - An address of a further device gets a table with that device's routes, and a guard drops it on any other.
//   - A pod is in the nftables table while it has a routing rule.
//   - Each connection has a conntrack mark, so the programs for outside traffic leave it to the stack.
//   - Everything happens in the network namespace of the calling thread.
//
// # After a restart
//
// All stays in force while no agent runs. The numbers of the tables follow from their content, so the
// next agent finds the routes and rules that it wants.
package kernel
