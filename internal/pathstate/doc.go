// Package pathstate says whether the way to another machine is encrypted.
//
// # What
//
// One small type, which flows and explanations carry.
//
// # Neighbours
//
// internal/encryption finds the state of each path.
//
// # Rules
//
// The names are part of the API and of the metrics.
//
// # Try it
//
//	go doc ./internal/pathstate
package pathstate
