// Package flow has the events that the data plane sends about packets, and selects, counts and converts them.
//
// A Flow is one event with its names at the time of reading: who was at both ends, and which rule decided.
// pkg/flow/parser makes it from an event of pkg/flow/monitor, and pkg/flow/ring keeps it.
//
// A Filter holds conditions as text, under the field names of the observer API. CompileFilters turns lists of filters
// into one function on the typed values of a flow. The ring calls the function before a flow leaves the history, so
// that text is made only for selected flows.
//
// A Summary counts flows by type, and connections and denials by the pair of workloads, for GET /flow/stats.
//
// ToEvent gives a flow the JSON form of GET /flow, weir observe and exported files, which api/v1/openapi.yaml
// describes. ToPacket gives the part of it that GET /monitor has. A Mask leaves fields out.
//
// # Rules
//
//   - An End and a rule are shared by many flows and never changed.
//   - A Flow stays small, because the history holds thousands of them by value; a test checks the size.
//   - An unknown field in a filter is an error, because ignoring it would select too much.
//   - A notice of lost events is filtered only by its type, because the lost events may have been among the wanted
//     ones. An agent event matches no condition on traffic.
//   - Of a filter's conditions, only those on URLs and DNS queries allocate memory.
//   - A connection between two pods of the node has two verdicts, but counts once in a Summary.
//   - A mask keeps time and type, and the whole of a notice of lost events.
package flow
