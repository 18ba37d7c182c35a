// Package filter keeps the default of the node's packet filter from dropping the packets
// that the node forwards for pods.
//
// # What
//
// Look finds the chains that drop forwarded packets by default, as Docker, ufw
// and firewalld set them up, and the accept rules for the pods' pools that they
// lack. Keep inserts such rules, Withdraw removes them.
//
// OpenPorts keeps rules for the tunnel, and for the pods' calls to a local API server, in the input chains that drop by default.
//
// FindDrop finds a rule of another program that could drop the packets between pods.
//
// # Neighbours
//
// Called by pkg/datapath/upkeep and pkg/node/cluster. It reads nftables, and so the rules of iptables-nft, through
// pkg/datapath/nft, and the tables of iptables-legacy through pkg/datapath/xtables.
// It runs iptables-legacy only to change those.
//
// # Rules
//
//   - Everything happens in the network namespace of the calling thread.
//   - An accept in another table does not help against a chain that drops (nft(8)), so a
//     rule must be in that chain, or in one to which it leads.
//   - A chain counts as accepting packets of pods if it, or a chain to which all packets
//     jump, has accept rules for source and destination with a prefix that contains the
//     pool, or for the links of pods. Rules with further conditions do not count.
//   - A default is a policy, or a drop that all remaining packets reach. Weir's rules go right before it and
//     its logging, so they follow the rules of kube-proxy and of the administrator, also those that come later.
//   - If the default ends another chain that has rules, they go there, unless more than one rule leads to it.
//     With firewalld they go to the end of each zone that is chosen by a link or by default.
//   - Weir recognizes its rules by their comment, in the chains that it can change. It never changes
//     other rules, nor the policy of a chain.
//   - Every call has a timeout.
//
// # After a restart
//
// Nothing is kept here: the rules themselves are the record.
//
// # Try it
//
//	go test ./pkg/datapath/filter
package filter
