// Package guard gives the protocols of weir-proxy the rules of a flow. proxy/cmd feeds it, and proxy/http and proxy/dns
// ask it at every request.
//
// A Guard holds the compiled sets, the queue of the access log and the counts of problems. Flow.Rules joins the sets
// with the row that the programs wrote. A Quota limits the resources that one address may take.
//
// # Rules
//
// The kernel's row names the peers and the sets; the proxy never derives them. A flow without a row, or with an unknown
// set, is refused. Logging never blocks a request.
//
// # Connecting before the verdict
//
// EarlyDial decides whether the proxy may connect to a server before it has judged a request, a query or a hello. That
// tells the client whether the port is open, and shows the server an empty connection. So it is allowed only where the
// policy means this client to reach this server. Under a rule such as "any address, but only the host example.com", no
// packet may leave before the verdict.
//
// An allowed request shows that too, so at least the last 16,384 allowed pairs of client and server are remembered, in
// memory only. No server is dialled early for an outside client, whose SYN may be forged.
//
// # After a restart
//
// Nothing is kept here; proxy/cmd stores the last policy.
package guard
