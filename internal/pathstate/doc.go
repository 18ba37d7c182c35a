// Package pathstate says whether the way to another machine is encrypted.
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
package pathstate
