// Package frontends rewrites a question about a Service into the one that a node really asks.
//
// Files let a client reach a backend directly. On a node, egress policy may see a DNS cache or a load balancer
// in place of the backend, and ingress policy may see a node in place of the client.
//
// Only Weir is known to extend a rule for the backends to such an address. Unless the input installs Weir, as a cluster
// that is read with --live can, "weir policy explain" says that the result depends on the plugin.
//
// # Neighbours
//
// pkg/offline/testfile, simulate, lint and replay ask the rewritten questions. internal/service/standin knows the addresses.
package frontends
