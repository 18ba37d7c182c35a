// Package adopt gives endpoints to running pods, so that chained mode needs no restart of a pod.
//
// A pass matches the addresses of the node's Pods with the links in the runtime's namespaces, attaches all of
// them in audit, and imports their connections. Only then are pods enforced.
//
// # Neighbours
//
// pkg/chained/connections finds links, pkg/chained/connections finds connections, and
// pkg/chained/adopt sets the modes.
//
// # Rules
//
// An ambiguous or unsupported link is named in a warning and left unchanged.
//
// # After a restart
//
// Adopted endpoints are restored like others. The connections of all audited ones are imported again, which also
// finishes an interrupted pass.
//
// # Try it
//
//	make build && WEIR_KERNEL_TESTS=1 go test ./test/chained -run Adopt
//
// # JOIN internal/chained/foreign
//
// Package foreign keeps endpoints on links that another plugin owns.
//
// Owner is the ownership.Owner that leaves the node as it is. Modes audits or enforces each
// endpoint, by its namespace. Switches tells the programs of the emergency switches.
//
// # Neighbours
//
// pkg/endpoint/cell wires the first two. bpf/lib/chained.h has the packets' side.
//
// # Rules
//
// Nothing here changes a link, a route or an address. So a link is known by its programs, not by a
// mark, and one that cannot get its programs back stays up, with a warning.
//
// # After a restart
//
// An endpoint keeps the mode in its record until Modes.Start has run.
package adopt
