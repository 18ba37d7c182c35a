// Package uiserver serves the web UI in a cluster, and only to the clients that the owner has named. It refuses the
// others itself, because nobody may enforce a NetworkPolicy while Weir only audits.
//
// A request is admitted on one of three kinds of evidence:
//
//   - Both ends of its connection are loopback addresses, as with kubectl port-forward.
//   - The API server says that its address belongs to a ready pod that the owner has selected.
//   - Its client has a certificate of the owner's authority.
//
// Its Host must also be a name that the owner has given, against DNS rebinding. No header ever admits a request.
//
// # Neighbours
//
// "weir serve-ui" in cli/cmd gives it the page of pkg/ui. The chart runs that command in the relay's pod.
//
// # Rules
//
// Pods' addresses are reused, so there is no watch whose cache could be stale: each connection is judged by an answer that
// is younger than it. Without an answer the request is refused. A node's address is no evidence, because all pods in the
// host's network have it, and others get it by NAT. A refusal tells nothing about the cluster.
package uiserver
