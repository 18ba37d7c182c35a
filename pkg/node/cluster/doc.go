// Package cluster connects the pods of this node to the pods of other nodes.
//
// From the Node objects and the node's own networks it plans a Path for every pod prefix. The routes, the MTU of new
// pods, the ipcache entries for unknown pods, the nftables table, the tunnel and the bypass of the node's stack all
// follow from that plan. All that differs between the kinds of routing is behind the interface transport.
//
// A Prober tests those paths. In each round, it asks up to 50 nodes by ICMP and TCP, in each family of the pods in
// which the node has an address. It asks at the node's address, and at its gateway address, whose packets take the path
// of the pods. It tells a lost path from one that fails in one direction, for one protocol, or only for full packets.
// The nodes are chosen at random, and up to 50 with a fault are asked beside them. The other node's kernel answers, if
// only with a reset, so it needs no agent.
//
// # Neighbours
//
// The package reads the table of nodes, whichever source fills it. pkg/datapath/upkeep runs its Steps, which use
// attach, link, route, ruleset and tunnel of pkg/datapath, and pkg/maps/nodemap. pkg/datapath/probe sends the probes.
// The API shows Nodes, and the Prober's results are also in the status and the metrics. The addresses of single nodes
// and pods get their identities from pkg/node.
//
// # Rules
//
//   - Nothing is changed before the sources are in sync.
//   - The plan is made from all nodes at once, so the order of changes does not matter.
//   - A prefix moves to another node or address by one write.
//   - If the prefixes of two nodes overlap and only one node has Ready=Unknown, the other gets the prefix. Otherwise
//     the one with a route keeps it, or else the first node by name gets it.
//   - A node is unreachable if it has no route, or if it is on the same link and stops answering ARP or neighbour
//     discovery.
//   - A prefix is refused if it would take over this node's pool, one of its networks or routers, or, unless it has its
//     route already, the address of another node.
//   - The nodes of a peer in a mesh get paths like any other. But they and their gateway addresses are outside
//     addresses, and the tunnel carries no identity numbers to or from them. Source checks and probes apply to them as
//     to this cluster's nodes.
//   - A route of another program is never changed. Only the tunnel device of a replaced plugin is removed, after its
//     last pod.
//   - The tunnel's map is filled and its programs are attached before its device comes up. While the tunnel cannot be
//     set up, no route is changed.
//   - An uplink has its program before weir_nodes names it, and loses it afterwards.
//   - No packet bypasses a rule of the firewall that could drop it. Netfilter learns of the open connections before
//     their bypass ends.
//   - Packets from the prefix of a node on the same link are dropped until the node's MAC is known. A node that stops
//     answering keeps its route and its last MAC.
//   - A further MAC or link counts for a node only if the reply to a probe has come from it. It outlasts a restart, and
//     is forgotten after 10 minutes without a reply (senders.go). A drop causes the probe: a ping to the node's gateway
//     address, with the dropped packet's destination as its source.
//   - A result of the Prober changes nothing in the data plane, and only a fault of the pods' path fails the status: a
//     firewall may drop probes and pass pods.
//
// # After a restart
//
// Routes, table, tunnel and bypass stay while no agent runs. The next agent compares them with its plan, and removes
// them if their settings are off. "weir-agent cleanup" removes the routes, the program on the uplink and the table inet
// weir. The Prober has no results until its first round, one interval after the start.
package cluster
