// Package ring keeps the newest flows for all readers.
//
// # What
//
// A Ring is a history of bounded size. Each reader has a Cursor: a position in the history,
// and a Query with a condition and with limits of time and number.
//
// # Neighbours
//
// Holds the flows that pkg/flow/parser makes; the APIs, the exports and the metrics read it.
//
// # Rules
//
// Put never waits for a reader, and a reader copies only a few flows: the ring is the
// only queue. If a reader falls behind by more than the size of the ring, it gets a flow
// of type Lost with the number of missing flows, at most one a second. The ring allocates
// memory only as flows arrive.
//
// # After a restart
//
// The history is empty.
//
// # Try it
//
//	go test -race ./pkg/flow/ring
//	go test -bench . ./pkg/flow/ring
package ring
