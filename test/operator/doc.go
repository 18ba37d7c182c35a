// Package operator tests weir-operator against a real API server.
//
// # What
//
// Two replicas run with the rights that docs/operator.md lists.
//
// # Neighbours
//
// test/kube/apiserver starts the server.
//
// # Rules
//
// The steps share one server and build on each other.
//
// # Try it
//
//	make build && go test ./test/operator
package operator
