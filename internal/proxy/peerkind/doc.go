// Package peerkind tells pods and nodes by their identity numbers. Agent and proxy must agree on
// that, because both decide whose DNS answers count.
//
// # What
//
// IsPod and IsNode.
//
// # Neighbours
//
// pkg/proxy/dns and internal/proxy/podnames use it in the proxy, internal/proxy/dnstrust in the agent.
//
// # Rules
//
// A reserved identity such as unknown-pod is no pod here: it has no labels that could be trusted.
//
// # Try it
//
//	go test ./internal/proxy/dnstrust ./pkg/proxy/dns
package peerkind
