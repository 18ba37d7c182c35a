// Package earlydial decides whether the proxy may connect to a server before it has judged a request, a query or a hello.
//
// That tells the client whether the port is open, and shows the server an empty connection. So it is allowed only
// where the policy means this client to reach this server. Under a rule such as "any address, but only the host
// example.com", no packet may leave before the verdict.
//
// An allowed request shows that too, so at least the last 16,384 allowed pairs of client and server are remembered,
// in memory only. No server is dialled early for an outside client, whose SYN may be forged.
package earlydial
