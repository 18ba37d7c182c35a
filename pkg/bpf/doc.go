// Package bpf holds what every user of the bpf system call needs: the root of
// the pins, maps that are opened or created with a checked layout, batches and
// the state of the process.
//
// # What
//
// Root names every pin path of one agent. OpenOrCreate opens a pinned map or
// creates and pins it, and refuses one whose layout differs; OpenResized replaces a pinned map if
// its size is not the wanted one; ConvertLayout does the same for the layout. Update, Delete and
// Each move many entries with one system call where the kernel can, one by one
// where it cannot. UpdateLock serialises the writers of one map. ObserveWrites lets
// the metrics count the writes.
//
// # Neighbours
//
// Read by pkg/maps/*, pkg/datapath/*, pkg/flow/monitor and pkg/testutils. It imports
// nothing of the project.
//
// # Rules
//
// A missing kernel feature is looked for only after a call failed, so the good
// path costs nothing. Errors name the failed action and its object.
// An UpdateLock is held around one write or one batch, never across a call into
// another package.
//
// # After a restart
//
// A map is recognised as ours by its pin path under Root; OpenOrCreate compares
// type, sizes and flags before it is used. A map pinned as NAME_former
// was replaced by a map of another size but is still in use; NAME_new
// is an unfinished replacement; NAME_aside1 has an unknown layout.
// Ids of kernel objects are valid only until the next boot; BootID identifies the boot.
//
// # Try it
//
//	go test ./pkg/bpf
package bpf
