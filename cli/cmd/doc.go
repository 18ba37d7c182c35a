// Package cmd holds the commands of weir, one file for each noun.
//
// # What
//
// Each command asks the agent (pkg/api/client), reads a pinned map ("weir bpf") or
// drives a lab (cli/lab), and prints a table for people or JSON for programs.
//
// If the standard error is a terminal, the commands that may take long show a progress line there after two seconds.
//
// # Neighbours
//
// cmd/weir calls Execute; nothing else imports it.
//
// # Rules
//
// A command decides nothing about policy: it prints what the agent answered. Exit
// codes: 0 success, 1 the answer is "no", 2 no answer: wrong usage, no agent, or
// another failure.
//
// A terminal gets the result first, and lines that fit its width (cli/layout). A pipe gets whole lines, and keeps
// the first and last lines that scripts read. Only the cells of a truth table have colours, and only on a terminal without
// NO_COLOR or TERM=dumb. testdata/answers records both forms.
//
// # Try it
//
//	go test ./cli/cmd
//	bin/weir status
package cmd
