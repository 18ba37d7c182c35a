// Package server answers the Observer API for one node.
//
// # What
//
// Server implements the services Observer and Peer, which the stock Hubble clients use, and
// Weir's own service Flows (api/flow/v1). A Listener keeps an address served.
//
// # Neighbours
//
// It reads pkg/flow/ring; pkg/flow/wire makes the messages and pkg/flow/transport
// carries them. Its cell implements Agent.
//
// # Rules
//
// No call changes anything, and nothing is computed while no client asks. Each stream is a
// cursor in the history, so a slow client loses only its own flows and is told so. An address
// or certificate that cannot be used causes a warning and does not stop the agent.
//
// # Try it
//
//	go test ./pkg/flow/server
//	bin/weir observe --server unix:///run/weir-lab/run/hubble.sock
package server
