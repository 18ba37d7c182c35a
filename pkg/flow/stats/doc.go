// Package stats summarizes flows.
//
// # What
//
// A Summary counts flows by type, and connections and denials by the pair of workloads.
//
// # Neighbours
//
// pkg/api feeds it with the history for GET /flow/stats.
//
// # Rules
//
// A connection between two pods of the node has two verdicts, but counts once.
//
// # Try it
//
//	go test ./pkg/flow/stats
package stats
