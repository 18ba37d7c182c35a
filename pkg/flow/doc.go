// Package flow has the types for the events that the data plane sends about packets.
//
// # What
//
// A Flow is one event with its names at the time of reading: who was at both ends, and
// which rule decided.
//
// # Neighbours
//
// Made by hubble/parser from an event of package monitor, kept by hubble/ring,
// selected by flow/filter, translated by the packages of floor 4.
//
// # Rules
//
// An End and a rule are shared by many flows and never changed. A Flow stays small,
// because the history holds thousands of them by value; a test checks the size.
//
// # Try it
//
//	go test ./pkg/flow
//
// # JOIN pkg/flow/filter
//
// Package filter selects flows.
//
// # What
//
// A Filter holds conditions as text, under the field names of the observer API. Compile
// turns lists of filters into one function on the typed values of a flow.
//
// # Neighbours
//
// The packages of floor 4 make filters from requests. hubble/ring calls the function
// before a flow leaves the history, so that text is made only for selected flows.
//
// # Rules
//
// An unknown field is an error, because ignoring it would select too much. A notice of
// lost events is filtered only by its type, because the lost events may have been among
// the wanted ones. An agent event matches no condition on traffic. Only conditions on URLs
// and DNS queries allocate memory.
//
// # JOIN pkg/flow/stats
//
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
// # JOIN pkg/flow/wire
//
// Package wire converts flows to their JSON form.
//
// # What
//
// Event is the form of GET /flow, weir observe and exported files. Packet is the part of
// it that GET /monitor has. A Mask leaves fields out.
//
// # Neighbours
//
// Used by the packages of floor 4; api/v1/openapi.yaml describes the fields.
//
// # Rules
//
// A mask keeps time and type, and the whole of a notice of lost events.
package flow
