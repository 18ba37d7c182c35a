// Package cli has no code. The packages below it are the command weir.
//
// # What
//
// See cli/cmd.
//
// # Neighbours
//
// cmd/weir is the program. It talks to the agent over the agent's socket, reads pinned maps ("weir bpf"), and
// runs labs.
//
// # Rules
//
// After a change of a command, "go generate ./cli" updates docs/cli.md.
//
// # Try it
//
//	make build && bin/weir --help
package cli

//go:generate go run ./reference ../docs/cli.md
