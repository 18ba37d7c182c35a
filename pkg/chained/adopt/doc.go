// Package adopt keeps endpoints on links that another plugin owns. It gives them also to running pods, so that chained
// mode needs no restart of a pod.
//
// A pass matches the addresses of the node's Pods with the links in the runtime's namespaces, attaches all of them in
// audit, and imports their connections. Only then are pods enforced. pkg/chained/connections finds the links and the
// connections.
//
// Owner is the regenerator.Owner that leaves the node as it is. Modes audits or enforces each endpoint, by its
// namespace. pkg/endpoint/cell wires both. Switches tells the programs of the emergency switches; bpf/lib/chained.h has
// the packets' side.
//
// # Rules
//
// An ambiguous or unsupported link is named in a warning and left unchanged.
//
// The node is prepared for a labelled namespace before its first pod is enforced, and stays so until the last one is back
// in audit (labels.go).
//
// Nothing here changes a link, a route or an address. So a link is known by its programs, not by a mark, and one that
// cannot get its programs back stays up, with a warning.
//
// # After a restart
//
// Adopted endpoints are restored like others. The connections of all audited ones are imported again, which also
// finishes an interrupted pass. An endpoint keeps the mode in its record until Modes.Start has run.
//
// # Try it
//
//	make build && WEIR_KERNEL_TESTS=1 go test ./test/chained -run Adopt
package adopt
