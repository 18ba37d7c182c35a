package egress

import "net/netip"

// Status is what one node has put in force.
type Status struct {
	Exits []ExitStatus
	Drops map[string]uint64 // packets, by reason
}

// ExitStatus is one node's state of a gateway of a policy.
type ExitStatus struct {
	ID        string       // see plan.Exit
	Gateway   string       // the node to which packets go now; empty: none
	Addresses []netip.Addr // from which this node sends, if it can be the gateway
	Problem   string       // why packets are dropped; empty: this node knows no reason
	Pods      int          // of this node
}
