// Package ruleset writes Weir's own nftables table, "inet weir".
//
// # What
//
// The table drops packets with a forged pod address as their source, and masquerades the
// packets that pods send to the outside. Rules.Text makes the table, Write puts it in force,
// and Read shows whether somebody has changed it.
//
// # Neighbours
//
// Called by pkg/cluster. It runs nft, as pkg/datapath/filter does for the tables of others.
//
// # Rules
//
//   - Everything happens in the network namespace of the calling thread.
//   - The table is replaced as a whole, by one transaction.
//   - Only masquerading switches the kernel's connection tracking on.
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
