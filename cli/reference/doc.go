// Command reference writes docs/cli.md, the reference of all commands.
//
// # What
//
// It makes one page from the help of all commands: summary, usage, examples, details, flags.
//
// # Neighbours
//
// cli/cmd has the commands; "go generate ./cli/reference" runs this one.
//
// # Rules
//
// The page is the same on every machine: it depends on no environment variable and
// contains nothing of the machine. A test fails if the page is out of date.
//
// # Try it
//
//	go generate ./cli/reference && git diff docs/cli.md
package main

//go:generate go run . ../../docs/cli.md
