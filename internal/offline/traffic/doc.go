// Package traffic joins the two ends' rows of a history into connections.
//
// Events are joined by addresses and source port. Rows have neither, and the examples of two nodes are rarely of the same
// connection. So rows are joined by their ends and destination port: a connection has passed if each recorded direction
// has a row that passed.
//
// A node may see a new pod of another node before it knows the pod's labels, and then records it as unknown-pod. The
// rows of the pod's own node for the same peer and port are used instead.
package traffic
