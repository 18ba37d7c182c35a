// Package proxy is the agent's side of weir-proxy: it starts the process, tells it the
// policy, and receives its reports.
//
// # What
//
// The Manager does nothing until an endpoint has an L7 set. Then Host loads the programs
// that redirect, makes the proxy's network and starts the process. The Manager sends the
// whole policy on each connection and after each change. It starts a dead proxy again, and
// stops one that has had no set, connection or learned address for ten minutes.
//
// # Neighbours
//
// pkg/endpoint/regenerator calls Prepare at the station redirect. Sets come from
// pkg/policy/repository, names from pkg/fqdn. pkg/proxy/wire has the messages.
//
// # Rules
//
// The proxy should know a set before the kernel has a line with it. But a proxy that is
// dead or stuck must not hold a policy back: the build then goes on, the flows that need the
// proxy are refused, and a warning tells it. Only a policy that the proxy rejects fails a build.
//
// # After a restart
//
// The proxy outlives the agent, which finds it by its socket. If the binary has changed, the
// agent starts a new proxy, and that one takes the listeners over.
//
// # Try it
//
//	go test ./pkg/proxy
//	make build && go test ./test/l7
package proxy
