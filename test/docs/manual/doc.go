// Command manual writes the manual pages and shell completions of the Debian package.
//
// # What
//
// "manual DIR" fills DIR with the layout of /usr/share.
//
// # Neighbours
//
// It reads the commands of cli/cmd and daemon/cmd. install/package.sh packs its output.
//
// # Rules
//
// The output is not committed, and has no values of the build machine.
//
// # Try it
//
//	go run ./test/docs/manual build/manual && man -M build/manual/man weir-agent
package main
