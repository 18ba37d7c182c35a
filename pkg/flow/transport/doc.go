// Package transport carries the Observer API over unix sockets and TCP, for agents, relays, the UI and "weir observe".
//
// Handler joins the services of an agent or a relay, Serve serves them, and NewClient calls them. Certificates is a
// folder with the files for mutual TLS.
//
// Batched and BatchWriter join the small writes of a stream of events. A system call for each event would cost more
// than making it, and most writers cannot know whether another event follows at once.
//
// # Rules
//
// Only HTTP/2 is spoken. Browsers do not speak it without TLS, so a web page cannot reach a port without certificates.
// Pings end a connection whose other side is silent. Certificates are read for each handshake; an open connection
// outlives its certificate.
//
// # After a restart
//
// Streams have ended. A Client connects again at its next call.
package transport
