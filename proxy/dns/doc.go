// Package dns is the DNS side of weir-proxy, over UDP and TCP.
//
// # What
//
// A Server matches the name of each query against the client's rules, forwards the query to
// the server that the client asked, and passes the addresses of the answer to the table of
// names before the client gets them.
//
// # Neighbours
//
// proxy/cmd receives the traffic; proxy/guard has the rules; proxy/podnames learns.
//
// # Rules
//
// Messages are forwarded byte for byte. Anything but a query with one question is dropped
// and never answered. Only an answer with the id and the question of an open query teaches,
// only from a trusted server, and only for the question, its CNAME chain and the SRV targets in
// its domain. An answer that is held delays no other. The proxy answers only forbidden queries itself:
// a server's refusal or silence reaches the client as such.
//
// The server sees the pod's source port, or that of another of its queries from the last 100 ms.
//
// # Try it
//
//	go test ./proxy/dns
package dns
