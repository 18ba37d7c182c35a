// Package traffic brings recorded traffic into the forms that offline/suggest and offline/replay judge: it reads files
// of flows, and joins the two ends' rows of a history into connections.
//
// # Files of flows
//
// ReadEvents takes the JSON of weir observe, weir monitor and exports, and that of hubble observe and Hubble's
// exporter. It gives all of them the form of Weir's events. The DNS answers among Hubble's records are read for their
// addresses.
//
// Hubble reports packets, where Weir reports connections. So replies, and packets that may be replies, make no event,
// and the later packets of a connection make none either. A wrong record ends the reading with its line and field.
//
// Events sums events up while they are read. Of each repeated connection it keeps only the client's port, because that
// joins the verdicts of the two ends.
//
// # Rows of a history
//
// Events are joined by addresses and source port. Rows have neither, and the examples of two nodes are rarely of the
// same connection. So rows are joined by their ends and destination port: a connection has passed if each recorded
// direction has a row that passed.
//
// A node may see a new pod of another node before it knows the pod's labels, and then records it as unknown-pod. The
// rows of the pod's own node for the same peer and port are used instead.
package traffic
