// Package cmd is the process weir-proxy.
//
// # What
//
// It opens the listeners or takes them over from a running proxy, gives each connection to
// the protocol of its rules, and serves the agent on a unix socket (pkg/proxy/wire).
//
// In a hand-over the old proxy sends its sockets, stops reading them, saves its names and
// closes the connection; then the new one loads the state and reads on. The kernel queues the
// traffic in between. While the old proxy drains, it follows the policy in the state directory,
// and sends its tunnels, DNS answers and access records to the new one.
//
// # Neighbours
//
// proxy/http, proxy/dns and proxy/podnames do the work; pkg/proxy is the agent's side.
//
// # Rules
//
// Only one proxy writes the maps of names and the state directory. A policy is stored before it is
// acknowledged. No request waits for the agent, except for a set or a number that is on its way.
//
// # Try it
//
//	go test ./proxy/cmd ./test/l7
package cmd
