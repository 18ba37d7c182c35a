// Package cache manages the identities of the node. Each label set has one number, which
// the policy knows before anybody uses it, and which stays the same after a restart.
//
// # What
//
// Acquire takes a reference on the number of a label set, and Release releases it; no
// other package counts references. A new set gets its number round robin from a range, or,
// after Share, from a shared store. The checkpoint identities.json keeps the numbers, on a
// disk that outlives a reboot.
//
// The cache never waits for a store. A set without a usable shared number gets a provisional
// one, above 65535. Prepare and Switch move a set to another number while it is in use.
//
// # Neighbours
//
// Used by endpoint (for pods of this node) and by ipcache (for prefixes and pods of other
// nodes); both use only numbers from Acquire. It tells policy/repository which numbers
// exist.
//
// # Rules
//
// A new number is introduced in this order: the backend chooses it, all policy maps get
// it, Acquire returns. So no address has a number that a policy map does not know. After
// the last user has released a number, it is removed in the reverse order: first from the
// policy, then it is free. This happens in the background and is repeated until it
// succeeds.
//
// A number is on disk before the policy gets it, so the kernel never has a number that
// would be lost after a kill -9. Claims that wait at the same time, and those of one
// AcquireAll, share one write, which appends a line for each new number to the checkpoint.
// The checkpoint is written as a whole when it has many such lines, and at a planned stop.
// Only then are released numbers left out. If the agent restarts before, such a number is
// reserved for a while without need. A number is never given to another label set while it
// has users, is reserved for a restored set, was found in the kernel at the start
// (Config.Busy), or was released less than Config.Rest ago. If no number is left, Acquire
// fails with ErrExhausted.
//
// If the disk is full, the whole checkpoint goes to Config.Spare instead, and that file counts
// while it exists. A reboot may lose it, but then no kernel map has its numbers any more.
//
// # After a restart
//
// New reads the checkpoint, or that of an older version if there is none, and reserves
// every number for its label set until ReleaseRestored. A damaged checkpoint is set aside
// with a warning; if only added lines are damaged, all other numbers are kept. Config.Known,
// from records and kernel, has the label sets of most lost numbers. Other numbers that can
// still be read in the damaged file are treated like those in Config.Busy, so that no old
// number changes its meaning.
//
// Older versions cannot read added lines and set such a checkpoint aside. WriteWhole
// prepares the checkpoint for them after a kill -9.
//
// # Try it
//
//	go test -race ./pkg/identity/cache
package cache
