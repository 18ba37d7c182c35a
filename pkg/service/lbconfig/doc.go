// Package lbconfig reads Cilium's kinds for load balancer addresses. Its types have only the supported fields and are
// decoded strictly, so no field is dropped silently. A spec counts as a whole or not at all.
//
// Kind.Parse checks a spec, and Kind.Resolve falls back to the last good one. A Cluster holds these objects with the
// Services and Nodes. operator/lbipam and pkg/service/speaker decide by it, and offline/migration checks objects before
// a move.
//
// A Watcher fills a Cluster from the caches of pkg/k8s. It follows Services, Nodes, EndpointSlices and Cilium's five
// kinds, these in v2 or else in v2alpha1. Operator and speaker both poll one, so they see the same objects in force. A
// kind that cannot be read is an error and never an empty list.
//
// # After a restart
//
// The last good specs come from the annotations of the objects.
package lbconfig
