// Package ruleset writes Weir's own nftables table, "inet weir".
//
// # What
//
// The table drops packets with a forged pod address as their source, and masquerades the
// packets that pods send to the outside. Those between pods keep their source. It leads the calls of pods
// to other nodes past the tunnel, with the node's address. Beside kube-proxy, it gives forwarded clients
// a source without rights, and ends routing loops.
// With encryption it drops plaintext between nodes.
// In chained mode it only lowers the TTL of the clients that the node masquerades, or that a node without an agent may have.
// Rules.Apply puts the table in force, and List shows whether somebody has changed it.
// The package never runs nft. Its tests compare the table with one that nft makes from text.
//
// # Neighbours
//
// Called by pkg/node/cluster. It speaks netlink through pkg/datapath/nft.
//
// # Rules
//
//   - Everything happens in the network namespace of the calling thread.
//   - All rules are replaced together, by one transaction.
//   - Only the rules that change a source switch the kernel's connection tracking on.
//   - No text of a source gets into the table, only parsed addresses and numbers.
//
// # After a restart
//
// The table stays in force while no agent runs.
//
// # Try it
//
//	make build && go test ./test/cluster -run 'Forged|Masquerade'
package ruleset
