// Package types holds small value types that many packages share, so it imports nothing of the project. Values are
// comparable and immutable.
//
// It has hardware addresses, the numbers of IP protocols and bandwidth limits, with their text forms. A PathState says
// whether the way to another machine is encrypted: pkg/encryption finds it, and flows and explanations carry it. Its
// names are part of the API and of the metrics.
package types
