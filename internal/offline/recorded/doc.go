// Package recorded reads files of flows.
//
// Read takes the JSON of weir observe, weir monitor and exports, and that of hubble observe
// and Hubble's exporter. It gives all of them the form of Weir's events.
//
// The DNS answers among Hubble's records are read for their addresses.
//
// # Neighbours
//
// cli/cmd passes the events to packages suggest and replay.
//
// # Rules
//
// Hubble reports packets, where Weir reports connections. So replies, and packets that may be
// replies, make no event, and the later packets of a connection make none either. A wrong
// record ends the reading with its line and field.
package recorded
