// Package source has the types for the sources of objects and for the problems found in
// them.
//
// # What
//
// The state of a folder and of its files, and the problems that a person must correct.
// Kind carries the objects of an API server from pkg/k8s to pkg/source/ingest.
//
// # Neighbours
//
// Filled by filesource; shown by the API and the offline commands.
//
// # Rules
//
// A file whose state is not good changes nothing: its former objects stay in force.
//
// # After a restart
//
// Nothing is kept here.
//
// # Try it
//
//	go test ./pkg/source/filesource
package source
