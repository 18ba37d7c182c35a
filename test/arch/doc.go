// Package arch checks those rules of the source tree that no linter knows.
//
// It checks that no part links what it must not, that every package has its documentation, and that no file
// is too large. It also checks that durable state is written with fsync, and that the tests of a package with
// goroutines look for leaked ones.
//
// Its data are apart.txt (what a part must not link) and writes.txt (source files that write without fsync, each
// with its reason). The rules for imports are in .golangci.yml.
//
// For every rule there is a small tree under testdata that breaks it and must be reported.
package arch
