// Package nameserver finds the cluster's name servers in a record, where they are not the usual pods kube-dns.
//
// A rule for "the cluster's DNS" applies to pods that made no recorded query, so one pod's query opens something for
// all others. Therefore only a server that no tenant can run counts: a link-local address, the pod's own node, or a
// backend of a Service in kube-system. A pod that asks 8.8.8.8 opens nothing for the others.
//
// The queries of kube-system show no server. The cluster's own name servers ask their upstream from there, and a rule
// for that one would let every pod go around them.
//
// pkg/offline/suggest and the opening of internal/offline/denials allow these servers, and only on port 53: at a
// link-local address, clouds serve credentials on another port.
package nameserver
