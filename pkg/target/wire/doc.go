// Package wire gives explanations the form of the API.
//
// # What
//
// Explanations converts a target.Result to the JSON types of api/v1.
//
// # Neighbours
//
// pkg/api answers GET /why with it; "weir policy explain" prints the same without an agent.
//
// # Rules
//
// Pure. It imports nothing that needs Linux.
//
// # Try it
//
//	go test ./cli/cmd -run Explain
package wire
