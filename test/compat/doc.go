// Package compat checks that a program that follows the manual of the last release works with this tree.
// Go names are no such interface.
//
// Each check reads one interface from the release's own source or programs, reads it from the tree
// in the same way, and reports what is gone or has become stricter. There is no recorded copy
// that could be updated to hide a break.
//
// # Neighbours
//
// releases.txt names the releases, and test/box builds them. pkg/testutils/formats checks what they stored.
//
// # Rules
//
// exceptions.txt is only for corrections of wrong results, and for breaks from which users gain. Each needs its line in CHANGELOG.md.
//
// # Try it
//
//	go test -tags soak -run Planted ./test/compat
package compat
