// Package route manages the node's routes to pods and their pools.
//
// # What
//
// One host route (/32 or /128, scope link) per pod address through the host
// side of its veth: Ensure, Remove, List. One unreachable route per pool, with the worst
// metric, catches packets to pool addresses that no pod has. Networks, Defaults and
// Overlaps return the networks of the node itself, and whether a pool overlaps with them.
// A direct route leads to the pod prefix of another node: Direct, SetDirect, RemoveDirect.
// A Blackhole tells a routing daemon of a load balancer address, for pkg/service/announce.
//
// # Neighbours
//
// Called by pkg/endpoint when it exposes and withdraws an endpoint, by
// pkg/datapath/upkeep for the pools, and by pkg/node/cluster for other nodes.
//
// # Rules
//
// Everything happens in the network namespace of the calling thread. A route of another
// program to the same address is never replaced or removed: Ensure fails and names its
// protocol. A routing table other than main needs a rule. SetRules makes those of the tunnel.
//
// # After a restart
//
// A route is ours by its protocol number, 87 (rtnetlink(7), RTPROT_STATIC and
// above are for user space; iproute2's list does not use it).
//
// # Try it
//
//	go test ./pkg/datapath/route
package route
