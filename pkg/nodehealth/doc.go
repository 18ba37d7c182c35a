// Package nodehealth probes the paths to the other nodes.
//
// # What
//
// In each round, a Prober asks up to 50 nodes by ICMP and TCP, in each family of the pods in which the node has an address.
// It asks at the node's address, and at its gateway address, whose packets take the path of the pods. It tells a
// lost path from one that fails in one direction, for one protocol, or only for full packets.
//
// # Neighbours
//
// pkg/cluster has the nodes, and pkg/datapath/probe sends the packets. The results are in the
// status, the list of nodes and the metrics.
//
// # Rules
//
// A result changes nothing in the data plane, and only a fault of the pods' path fails the status: a firewall
// may drop probes and pass pods. The other node's kernel answers, if only with a reset, so it needs no agent.
// Up to 50 nodes with a fault are asked beside the 50 that are chosen at random.
//
// # After a restart
//
// There are no results until the first round, one interval after the start.
//
// # Try it
//
//	weir node probes
package nodehealth
