// Package filter checks whether the node's packet filter drops packets that the node
// forwards for pods, and which rules would accept them.
//
// # What
//
// Look finds the chains that drop forwarded packets by default, as Docker, ufw
// and firewalld set them up, and the accept rules for the pods' pools that they
// lack. Keep inserts such rules, Withdraw removes them.
//
// # Neighbours
//
// Called by pkg/upkeep. It reads nftables, and so the rules of iptables-nft, through
// internal/linux/nft. It runs iptables-legacy only if the kernel has legacy tables.
//
// # Rules
//
//   - Everything happens in the network namespace of the calling thread.
//   - An accept in another table does not help against a chain that drops (nft(8)), so a
//     rule must be in the same chain.
//   - A chain counts as accepting packets of pods if it, or a chain to which all packets
//     jump, has accept rules for source and destination with a prefix that contains the
//     pool, or for the links of pods. Rules with further conditions do not count.
//   - Weir recognizes its rules by their comment. It never changes other rules, nor the
//     policy of a chain.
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
