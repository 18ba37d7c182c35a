// Package openconns makes verdicts for the connections that have no recent event.
//
// A pooled connection or a stream of datagrams has one verdict in weeks, an adopted one none while it is idle, and a pod's call to itself
// none at all. The kernel's tables have their addresses, which are judged by the policies in force.
//
// A TCP connection is open if it was answered, neither end has closed it, and no enforced policy denies it. Another protocol
// needs no answer, if it has sent several packets and the last within a minute.
// A ping that goes on keeps its row fresh, but never counts as open.
// In chained mode, a connection that is older than Weir is recorded with the backend that kube-proxy chose.
//
// If Weir chooses the backend, the kernel does not store when a pod last called itself. So that call counts as recent
// for as long as the pod is a backend.
//
// A pod's call to itself is recorded as an egress row whose two ends and addresses are equal.
package openconns
