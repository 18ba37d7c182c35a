// Package recorder keeps the history of one node.
//
// The reader of events only notes each distinct flow in a map, so a flood of equal connections costs one lookup each
// and displaces nothing. Another goroutine makes rows of those flows, adds the open connections, and saves the table.
// It adds open connections at the start, every ten minutes and on request. It saves every ten minutes, at the exit, and
// within a minute of a new row that was not denied.
//
// Open connections may have no recent event. A pooled connection or a stream of datagrams has one verdict in weeks, an
// adopted one none while it is idle, and a pod's call to itself none at all. So a ConnectionLister takes their
// addresses from the kernel's tables, and judges them by the policies in force.
//
// In chained audit, every restart of the agent is a gap: pods start without the agent, so a short Job may leave no
// event.
//
// # After a restart
//
// The saved rows are loaded. The time without an agent is a gap, unless all its events have waited in the kernel. An
// address whose DNS name is forgotten gets the name by which the same client last reached that address and port.
package recorder
