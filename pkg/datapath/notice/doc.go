// Package notice tells whether the kernel has announced a change of the node's network.
//
// # What
//
// A Box is a netlink socket that gets the kernel's notices of one topic. Box.Take says
// whether any came. That costs one system call, much less than reading the state again.
// A Listener waits for the few notices that may show damage, and names link and process.
//
// # Neighbours
//
// Used by pkg/upkeep.
//
// # Rules
//
//   - A Box belongs to the network namespace of the thread that opened it.
//   - A Box never reads the content of a notice, and wakes nobody up.
//   - The notices of a CNI ADD do not wake a Listener.
//   - In doubt, Take reports a change.
//
// # After a restart
//
// Nothing is kept. A Box knows only of changes since it was opened.
//
// # Try it
//
//	go test ./pkg/datapath/notice
package notice
