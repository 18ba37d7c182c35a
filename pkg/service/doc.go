// Package service keeps the kernel's maps of Services up to date.
//
// # What
//
// A Balancer gives the changes of Services, pods, nodes, addresses and endpoints to a planner, and
// writes the frontends that differ. List returns the last plan. Sockets keeps the hooks
// through which the node's own processes use the same maps. NodePorts keeps the programs that
// serve outside clients on the node's devices.
// These programs pass a fragment that arrives before its first one to the node's stack, so no flow or counter shows it.
//
// The hooks translate a socket in its system calls, where its source port cannot change. So a process of the node cannot
// use one port for two addresses of the same backend at the same time.
//
// # Neighbours
//
// It reads pkg/workload/tables and the endpoints of this node. pkg/loadbalancer makes the
// plan, and pkg/maps/lbmap takes it.
//
// # Rules
//
// A pod of this node is a backend only while it has an endpoint with a policy in force. A
// frontend that cannot be written stays as it was, causes a warning, and is tried again.
// Every ten minutes the planner is made afresh from the tables, which repairs and counts a missed change.
//
// # After a restart
//
// The kernel goes on with the pinned maps and hooks.
// Nothing is written before the tables are in sync
// and the endpoints are restored. While objects of the sources are lost, no frontend is
// removed or emptied.
//
// # Try it
//
//	go test ./pkg/service
//	weir service list
package service
