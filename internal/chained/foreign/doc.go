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
package foreign
