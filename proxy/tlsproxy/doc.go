// Package tlsproxy allows TCP connections by the server name in their ClientHello. It decrypts
// nothing: it lets crypto/tls parse the first bytes, and then passes those same bytes on.
//
// Server.Serve reads at most 64 KiB, judges the hello, and either sends a TLS alert or connects
// to the server and relays both directions.
//
// # Neighbours
//
// proxy/cmd accepts the connections, proxy/guard has their rules, policy/l7 matches names, and
// proxy/stream relays.
//
// # Rules
//
//   - The server gets no byte before the verdict. It may be dialled before, where proxy/guard allows that.
//   - The kernel updates the rules of a flow at its next packet, so they are checked before each
//     piece of data is passed on.
//   - A connection whose name has matched outlives its DNS answer, and has no time limit.
package tlsproxy
