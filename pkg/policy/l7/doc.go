// Package l7 decides whether the rules of a connection allow an HTTP request or a DNS query.
//
// # What
//
// NewRequest normalises an HTTP request. Compile prepares a types.L7Set, and MatchHTTP and
// MatchDNS judge by the sets of one direction.
//
// # Neighbours
//
// The proxy and policy/explain both ask this package, so their answers agree. policy/k8s
// checks expressions with it.
//
// # Rules
//
// Pure; a Set is immutable. A request is forwarded in the form in which it was matched. A
// request that servers could read in different ways is refused. Without a set, or with sets
// of another parser, everything is denied.
//
// # Try it
//
//	go test ./pkg/policy/l7
package l7
