// Package transport carries the Observer API over unix sockets and TCP.
//
// # What
//
// Handler joins the services of an agent or a relay, Serve serves them, and NewClient calls
// them. Certificates is a folder with the files for mutual TLS.
//
// # Neighbours
//
// Used by pkg/hubble/server, pkg/hubble/relay, pkg/ui and weir observe.
//
// # Rules
//
// Only HTTP/2 is spoken. Browsers do not speak it without TLS, so a web page cannot reach a
// port without certificates. Pings end a connection whose other side is silent. Certificates
// are read for each handshake; an open connection outlives its certificate.
//
// # After a restart
//
// Streams have ended. A Client connects again at its next call.
//
// # Try it
//
//	go test ./pkg/hubble/transport
package transport
