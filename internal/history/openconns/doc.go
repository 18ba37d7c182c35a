// Package openconns makes verdicts for the connections that have no recent event.
//
// A pooled connection or a stream of datagrams has one verdict in weeks, an adopted one none while it is idle, and a pod's call to itself
// none at all. The kernel's tables have their addresses, which are judged by the policies in force.
package openconns
