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
// It reads pkg/workload/tables and the endpoints of this node. pkg/service/loadbalancer makes the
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
//
// # JOIN internal/service/kubeservice
//
// Package kubeservice has the load balancer's own requests to a Kubernetes API server.
//
// PollCIDRs reads the ServiceCIDRs. A Recorder shows refusals and notices as Events of their Services.
//
// # Neighbours
//
// pkg/service/cell connects both to the balancer, and to pkg/k8s, which sends the requests.
//
// # Rules
//
// No Service of the server depends on these requests, so a failure is only logged. All nodes
// give an Event the same name, so the server keeps it once.
//
// # JOIN internal/service/udpredirect
//
// Package udpredirect leads the node's connected UDP sockets to another backend when theirs is gone.
//
// The socket hooks choose a backend in connect, and no hook sees the later datagrams of such a
// socket. Disconnecting it would cut a process that never connects again, as most clients of
// statsd and syslog. So each of these few sockets gets an nftables rule, which translates the former
// backend to a present one, or refuses the datagram. The table, weir_sockets, exists only while it has
// rules, and they stay while the agent is down.
package service
