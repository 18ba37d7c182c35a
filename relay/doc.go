// Command weir-relay serves the flows of all nodes at one address.
//
// # What
//
// Only main; the command is in relay/cmd.
//
// # Neighbours
//
// It calls the agents. weir observe, weir ui and the stock Hubble clients call it.
//
// # Rules
//
// It needs no privileges and no access to Kubernetes.
//
// # Try it
//
//	bin/weir-relay --help
package main
