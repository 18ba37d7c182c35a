// Package fileinfo reports the facts about a file that package os does not have on all
// systems.
//
// # What
//
// Stat returns the identity, the owner and the number of names of a file. Locked and
// BeingWritten report its use by other processes.
//
// # Neighbours
//
// filesource, atomicfile, client and "weir policy fmt" use it, so that they compile for
// macOS and Windows.
//
// # Rules
//
// There is one file for each system. Facts that only the agent needs are known only on Linux.
//
// # After a restart
//
// Nothing is kept.
//
// # Try it
//
//	go test ./pkg/fileinfo && make cross
package fileinfo
