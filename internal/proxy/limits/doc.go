// Package limits names the limits of weir-proxy, so that each has a count of its own.
//
// The proxy counts with guard.Guard.Count. The counts reach the agent as problems of wire.Status, and become
// warnings (pkg/proxy) and metrics (pkg/metrics).
//
// The memory limit is checked ten times a second, so a burst can exceed it.
//
// # Rules
//
// The names are on the wire and in the labels of metrics, so they never change.
package limits
