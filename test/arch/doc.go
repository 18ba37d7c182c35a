// Package arch checks the architecture rules of the source tree.
//
// # What
//
// It checks, from the output of "go list", that a package imports no higher
// floor, that third-party modules stay on the floors they belong to, that every package
// has its documentation, that separate parts do not use each other, and that no file
// is too large. From the source it checks that the agent writes durable state
// with fsync, and that the tests of a package with goroutines look for leaked ones.
//
// # Neighbours
//
// Nothing imports it. Its data are floors.txt (package, floor), modules.txt (third-party modules
// per floor), apart.txt (parts that must not use each other) and writes.txt (source files that
// write without fsync, each with its reason), all in the same folder. The checks also know
// sideways.txt, share.txt and compulsory headings, which this project does not use.
//
// # Rules
//
// A package that floors.txt does not list is an error. For every rule there is a small
// tree under testdata that breaks it and must be reported.
//
// # Try it
//
//	go test ./pkg/arch
package arch
