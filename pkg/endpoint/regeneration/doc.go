// Package regeneration describes the regeneration of an endpoint: its states with their transition table, its levels,
// the names of the stations, and the steps that it has to do. The package is pure and has no state of its own.
// pkg/endpoint and pkg/endpoint/regenerator act on it.
//
// Plan compares the state of the kernel with the wanted state, and returns the steps in the order in which they must
// run, each with its reason. Teardown returns the steps of a deletion. The endpoint's timeline shows them.
//
// # Rules
//
//   - A state changes only if Allowed accepts the pair of old and new state.
//   - Station names are used verbatim in logs, timelines, CNI errors and tests.
//   - Policy comes before attach, and attach before expose. A deletion runs in the reverse order and starts with the
//     endpoint map entry.
package regeneration
