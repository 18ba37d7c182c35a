// Package cmd is the command line of weir-relay.
//
// # What
//
// It checks the flags, and serves a pkg/flow/relay until SIGINT or SIGTERM.
//
// # Neighbours
//
// Called by the main package in relay; docs/flows.md describes its use.
//
// # Rules
//
// Without mutual TLS the relay listens only on a loopback address or a unix socket.
//
// # Try it
//
//	go test ./relay/cmd
package cmd
