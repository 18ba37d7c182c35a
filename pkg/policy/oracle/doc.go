// Package oracle finds the right verdict of a connection in a slow but obvious way.
//
// # What
//
// Judge walks all policies for one connection of a World of pods and addresses
// and returns the verdict of each end with the rule that made it. It works directly on
// labels and addresses, without identities, map keys or caches.
//
// A connection that is redirected gets a Proxy, which judges plain requests and queries.
// An egress rule for all backends of a Service also matches the addresses that stand for it.
//
// # Neighbours
//
// Tests of policy, of the data plane and of the policy cases compare with it. It
// imports only basic types and labels, so that it cannot inherit a bug from the resolver.
//
// # Rules
//
// It is written to be read: clarity is more important than speed.
//
// # Try it
//
//	go test ./pkg/policy/oracle
package oracle
