// Package http is the HTTP side of weir-proxy: HTTP/1 with its tunnels, and HTTP/2 without TLS,
// which carries gRPC.
//
// # What
//
// A Server reads each request of a connection, matches it against the rules of both ends, and
// forwards it in the client's protocol or answers 403.
//
// # Neighbours
//
// proxy/cmd accepts the connections; proxy/guard has their rules; pkg/policy/l7 matches.
//
// # Rules
//
// In HTTP/1, proxy/http/http1 checks each message, and its bytes are forwarded. The server gets no
// byte of a request before it has answered the former one, so bytes become a tunnel only after the
// server has agreed. A client has one connection to its server, and sees how that ends; no request
// is repeated. Bodies are streamed. An allowed request has no time limit.
//
// A server never waits for a client that has gone or was refused. A refusal closes a connection that was dialled
// early and has had no request, and a reset of the client passes also while its reader waits for the server.
// That takes at most a second. A refused client keeps its own connection, and its next allowed request dials again.
//
// HTTP/2 is relayed by frames, and only heads are judged. So pings, resets, GOAWAY and windows keep
// their meaning. Heads are encoded anew, and the frames of a stream that was not allowed never pass.
// A denial has no body if the client's window has no room for it.
// Priorities are dropped, because RFC 9113 deprecates them.
// The proxy announces 1 MiB to each end as the largest head, unless the other end has a lower limit.
//
// These cases of h2spec 2.6 fail because of the proxy: 3.5/2, since an invalid preface is taken for HTTP/1;
// 5.3.1/1 and 2, since priorities are dropped; and, under a rule for one path, 8.1.2.2/1 and 2 and 8.1.2.3/1 to 4,
// which get status 400 with the reason instead of a reset. 5.1.1/2 passes even if the server alone fails it.
//
// # Try it
//
//	go test ./proxy/http
package http
