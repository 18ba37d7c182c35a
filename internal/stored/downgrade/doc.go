// Package downgrade prepares a node's files for the first release, which has no data directory.
// It moves the state instead of copying it. The next upgrade is then an ordinary one, and
// finds no outdated copy of a policy that was changed or deleted in between.
//
// Prepare reads the index of sources and lists the obstacles: all that is in force and that
// the first release would not see or not understand. That release drops a whole file for one
// unknown field, which opens traffic. Plan.Apply moves the policies of the API and the
// identity numbers to the state directory.
//
// # Neighbours
//
// daemon/cmd calls it for "convert --to 1", and converts the kernel's objects. The way back
// is in pkg/filesource (takeOver) and pkg/identity/cache (restore).
//
// # Rules
//
// Prepare changes nothing. After an interrupted Apply, both may be called again.
package downgrade
