// Package frontends rewrites a question about a Service into the one that a node really asks.
//
// Weir leads a pod from every address of a Service to a backend, and judges that. If only the default denies the
// backend, it asks the egress policy again for the called address, unless that is a cluster IP (exposed.go).
// Egress policy sees a DNS cache in place of the name servers, and ingress policy may see a node in place of an outside client.
//
// Other plugins differ. Unless the input installs Weir, as a cluster that is read with --live can,
// "weir policy explain" says that the result depends on the plugin.
//
// # Neighbours
//
// pkg/offline/testfile, simulate, lint and replay ask the rewritten questions. internal/service/standin knows the DNS caches.
package frontends
