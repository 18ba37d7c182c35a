// Package regeneration defines the states of an endpoint with their transition table, the
// levels of a regeneration, and the names of the stations.
//
// # What
//
// Constants and pure predicates; no state of its own.
//
// # Neighbours
//
// Driven by endpoint and endpoint/regenerator; printed by the API, the logs
// and the CNI plugin.
//
// # Rules
//
// A state changes only if Allowed accepts the pair of old and new state. Station names
// are used verbatim in logs, timelines, CNI errors and tests.
//
// # Try it
//
//	go test ./pkg/endpoint/regeneration
//
// # JOIN pkg/endpoint/plan
//
// Package plan decides which steps a regeneration has to do.
//
// # What
//
// Build compares the state of the kernel with the wanted state, and returns the steps in
// the order in which they must run, each with its reason. Teardown returns the steps of a
// deletion.
//
// # Neighbours
//
// Called by endpoint/regenerator, which runs the steps; printed in the
// endpoint's timeline.
//
// # Rules
//
// Pure. Policy comes before attach, attach before expose. A deletion runs in the reverse
// order and starts with the endpoint map entry.
package regeneration
