// Package svcflows reads and ends the translations that the programs have made for Services.
//
// It also records the real ends of connections that kube-proxy translates. These records lie among the backups,
// because nothing is evicted there.
//
// # Neighbours
//
// The other side is bpf/lib/translations.h and bpf/lib/adopted.h.
//
// # Rules
//
// A translation is read from, and deleted in, both its table and the backups.
// One that began under enforcement or in an earlier version continues in audit, until its connection ends.
//
// # After a restart
//
// All state is in pinned maps.
//
// # Try it
//
//	make build && WEIR_KERNEL_TESTS=1 go test ./test/chained -run 'Adopt|Uninstall'
package svcflows
