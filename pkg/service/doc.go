// Package service keeps the kernel's maps of Services up to date.
//
// A Balancer gives the changes of Services, pods, nodes, addresses and endpoints to a planner, and writes the frontends
// that differ. List returns the last plan. Sockets keeps the hooks through which the node's own processes use the same
// maps. NodePorts keeps the programs that serve outside clients on the node's devices. These programs pass a fragment
// that arrives before its first one to the node's stack, so no flow or counter shows it.
//
// The Balancer reads pkg/workload/tables and the endpoints of this node. pkg/service/loadbalancer makes the plan, and
// pkg/maps/lbmap takes it.
//
// PollCIDRs reads the ServiceCIDRs from an API server, and an EventRecorder shows refusals and notices as Events of
// their Services. No Service of the server depends on these requests, so a failure is only logged. All nodes give an
// Event the same name, so the server keeps it once.
//
// # The node's sockets
//
// The hooks translate a socket in its system calls, where its source port cannot change. So a process of the node
// cannot use one port for two addresses of the same backend at the same time.
//
// The hooks choose a backend in connect, and no hook sees the later datagrams of a connected UDP socket whose backend
// is gone. Disconnecting it would cut a process that never connects again, as most clients of statsd and syslog. So
// UDPRedirects gives each of these few sockets an nftables rule, which translates the former backend to a present one,
// or refuses the datagram. The table, weir_sockets, exists only while it has rules, and they stay while the agent is
// down.
//
// # Rules
//
// A pod of this node is a backend only while it has an endpoint with a policy in force. A frontend that cannot be
// written stays as it was, causes a warning, and is tried again. Every ten minutes the planner is made afresh from the
// tables, which repairs and counts a missed change.
//
// # After a restart
//
// The kernel goes on with the pinned maps and hooks. Nothing is written before the tables are in sync and the endpoints
// are restored. While objects of the sources are lost, no frontend is removed or emptied.
//
// # Try it
//
//	weir service list
package service
