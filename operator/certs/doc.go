// Package certs makes and renews the certificates for mutual TLS between agents, relay and clients.
//
// # What
//
// An authority (ca.crt, ca.key) lasts ten years, and signs certificates (tls.crt, tls.key) that
// last one. They are kept in folders or in a Secret.
//
// # Neighbours
//
// operator/cmd calls it; pkg/flow/transport reads the files at each handshake.
// operator/webhook takes a self-signed certificate from it.
//
// # Rules
//
// A certificate is renewed when a third of its life is left. The authority keeps its key and its
// name, so old and new files trust each other, and nodes may get them in any order. An authority
// without its key belongs to somebody else and is never replaced.
//
// # Try it
//
//	bin/weir-operator certs --authority ca node1
package certs
