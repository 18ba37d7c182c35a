// Package types holds small value types that several layers share.
//
// # What
//
// Hardware addresses, the numbers of IP protocols and bandwidth limits, with their text
// forms.
//
// # Neighbours
//
// Read by every layer; it imports nothing of the project.
//
// # Rules
//
// Values are comparable and immutable.
//
// # Try it
//
//	go test ./pkg/types
//
// # JOIN internal/pathstate
//
// Package pathstate says whether the way to another machine is encrypted.
//
// One small type, which flows and explanations carry.
//
// # Neighbours
//
// pkg/encryption finds the state of each path.
//
// # Rules
//
// The names are part of the API and of the metrics.
package types
