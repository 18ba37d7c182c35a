// Package xtables reads the tables of iptables-legacy from the kernel, because Weir's image has no iptables.
//
// The kernel returns a table as one block of entries, by two socket options. Read turns that block into
// chains of rules. It decodes addresses, links and verdicts, and leaves the data of extensions to the caller.
//
// # Neighbours
//
// Called by pkg/datapath/filter and pkg/datapath/ruleset.
//
// # Rules
//
//   - Everything happens in the network namespace of the calling thread.
//   - It asks only for a table that /proc lists. The question would make the kernel load and create any
//     other, and programs such as kube-proxy choose their back end by the tables that they find.
//   - It never writes.
//
// # Try it
//
//	WEIR_KERNEL_TESTS=1 go test ./pkg/datapath/filter -run IPTables
package xtables
