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
// # Try it
//
//	go test ./pkg/flow/filter
package filter
