// Package spell measures how much a misspelt name differs from a known one, and writes
// numbers with their nouns.
//
// # What
//
// One distance between two words; one count with its noun; one shortened list; one way to break a line.
//
// # Neighbours
//
// policy/k8s names the nearest field, daemon/cmd the nearest setting; daemon/cmd
// and cli/cmd count for people.
//
// # Rules
//
// The caller decides up to which distance it suggests a name.
//
// # Try it
//
//	go test ./pkg/policy/k8s ./daemon/cmd
package spell
