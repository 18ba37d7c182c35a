// Package endpoint is the per-pod state machine of the agent.
//
// # What
//
// An Endpoint is one attached pod: its identity, labels, addresses and links, and which
// policy and programs the kernel has for it. The build queue bounds, merges and orders the
// expensive work; the record on disk outlives the agent.
// New pods are built first, then policy changes, then restored pods. Each group gets a turn after a few builds, so none starves.
//
// # Neighbours
//
// Made by endpoint/creator through endpointmanager, labelled by
// endpoint/metadata, built by endpoint/regenerator, read by the API. Its numbers come
// from identity/cache.
//
// # Rules
//
// One turn at a time may change an endpoint; its owner goroutine writes the record.
// Readers take Row, an immutable snapshot: Spec is the request, Wish what the agent wants in
// the kernel, Realized what the last build put into the kernel. Writers take their turn through
// LockAlive, which fails once the endpoint is disconnecting. A turn is short: no call into another
// package, no compile, no policy computation happens inside one. A state changes only
// along regeneration.Allowed. An identity is released only when Wish, kernel and running
// build no longer use it.
//
// # After a restart
//
// <state>/endpoints/<id>/endpoint.json gives back Spec and Wish. Restored endpoints start
// in the state restoring; the policy slot is read from the kernel's endpoint
// configuration, so that the former policy stays in force until the next build. A record
// of another boot is ignored. A record that cannot be used is set aside, and
// endpoint/restorer makes a new one from the kernel.
//
// # Try it
//
//	go test -race ./pkg/endpoint/...
package endpoint
