// Package http is the HTTP side of weir-proxy: HTTP/1.1, WebSocket, and HTTP/2 without TLS,
// which carries gRPC.
//
// # What
//
// A Server reads each request of a connection, matches it against the rules of both ends, and
// forwards it in the client's protocol or answers 403.
//
// # Neighbours
//
// proxy/cmd accepts the connections; pkg/proxy/guard has their rules; pkg/policy/l7 matches.
//
// # Rules
//
// A request is parsed and written anew, so the server sees only the request that was matched.
// Two clients never share a connection to a server, and a client learns when its server closes.
// Bodies are streamed. An allowed request has no time limit. Only an accepted WebSocket
// handshake turns a connection into a tunnel.
//
// httputil.ReverseProxy is not used: it changes headers and queries, and may split gRPC's
// answer of headers alone into two frames, which clients refuse. net/http parses and writes all
// messages, but HTTP/1 requests bypass its Transport, for speed and memory.
//
// # Try it
//
//	go test ./pkg/proxy/http
package http
