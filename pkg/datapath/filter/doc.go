// Package filter checks whether the node's packet filter drops packets that the node
// forwards for pods, and which rules would accept them.
//
// # What
//
// Look finds the chains that drop forwarded packets by default, as Docker, ufw
// and firewalld set them up, and the accept rules for the pods' pools that they
// lack. Keep inserts such rules, Withdraw removes them.
//
// FindDrop finds a rule of another program that could drop the packets between pods of two nodes.
//
// # Neighbours
//
// Called by pkg/upkeep and pkg/cluster. It reads nftables, and so the rules of iptables-nft, through
// internal/linux/nft, and the tables of iptables-legacy through internal/linux/xtables.
// It runs iptables-legacy only to change those.
//
// # Rules
//
//   - Everything happens in the network namespace of the calling thread.
//   - An accept in another table does not help against a chain that drops (nft(8)), so a
//     rule must be in the same chain.
//   - A chain counts as accepting packets of pods if it, or a chain to which all packets
//     jump, has accept rules for source and destination with a prefix that contains the
//     pool, or for the links of pods. Rules with further conditions do not count.
//   - A rule goes right after kube-proxy's jumps, which enforce source ranges and refuse Services
//     without backends, and else first. A kube-proxy that starts later puts its jumps first.
//     The end of the chain would be too late: ufw and firewalld log and reject in chains before it.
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
