// Package cmd holds the commands of weir, one file for each noun.
//
// # What
//
// Each command asks the agent (pkg/client), reads a pinned map ("weir bpf") or
// drives a lab (cli/lab), and prints a table for people or JSON for programs.
//
// If the standard error is a terminal, the commands of "weir policy" show a progress line there after two seconds.
//
// # Neighbours
//
// cli/main.go calls Execute; nothing else imports it.
//
// # Rules
//
// A command decides nothing about policy: it prints what the agent answered. Exit
// codes: 0 success, 1 the answer is "no", 2 no answer: wrong usage, no agent, or
// another failure. The output never has colours or moving parts, so NO_COLOR needs no
// code.
//
// # Try it
//
//	go test ./cli/cmd
//	bin/weir status
package cmd
