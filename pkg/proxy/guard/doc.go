// Package guard gives the protocols of weir-proxy the rules of a flow.
//
// # What
//
// A Guard holds the compiled sets, the queue of the access log and the counts of problems.
// Flow.Rules joins the sets with the row that the programs wrote. A Quota limits the
// resources that one address may take.
//
// # Neighbours
//
// pkg/proxy/http and pkg/proxy/dns ask it at every request; proxy/cmd feeds it.
//
// # Rules
//
// The kernel's row names the peers and the sets; the proxy never derives them. A flow without
// a row, or with an unknown set, is refused. Logging never blocks a request.
//
// # After a restart
//
// Nothing is kept here; proxy/cmd stores the last policy.
//
// # Try it
//
//	go test ./pkg/proxy/guard
package guard
