// Command weir-proxy enforces the HTTP, DNS and TLS rules of one node.
//
// # What
//
// Only the entry point; proxy/cmd has the rest.
//
// # Neighbours
//
// The agent or a DaemonSet starts it. docs/l7.md describes it for users.
//
// # Rules
//
// It keeps working while the agent is away.
//
// # Try it
//
//	go run ./proxy --help
package main
