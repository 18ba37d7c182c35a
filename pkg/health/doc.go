// Package health holds the warnings of an agent: what is wrong now, since when,
// what it breaks and what to do.
//
// # What
//
// A Registry keeps one Warning per code and subject for as long as its cause
// stands. The status, the exit code of "weir status" and metrics are made from
// the list.
//
// # Neighbours
//
// The agent's modules set and clear warnings; pkg/api folds the list
// into the status of the API.
//
// # Rules
//
// A warning says what it breaks: enforcement (a policy is not enforced as
// written), pods (a pod has no network, less of it, or the wrong one), or nothing.
// It is cleared when its cause is gone, never because time has passed. Since stays the
// same while the warning stands, even if its text changes.
//
// # After a restart
//
// The registry starts empty. A module that finds a cause on disk (something that was set
// aside, a held source) sets its warning again at the start.
//
// # Try it
//
//	go test ./pkg/health
package health
