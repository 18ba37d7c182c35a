// Package lbconfig reads Cilium's kinds for load balancer addresses. Its types have only the supported
// fields and are decoded strictly, so no field is dropped silently.
//
// Kind.Parse checks a spec, and Kind.Resolve falls back to the last good one. A Cluster holds these
// objects with the Services and Nodes.
//
// # Neighbours
//
// lbwatch fills a Cluster, lbipam and speaker/plan decide by it, and offline/migration checks
// objects before a move.
//
// # Rules
//
// A spec counts as a whole or not at all.
//
// # JOIN internal/service/lbwatch
//
// Package lbwatch joins the watches of an API server to a lbconfig.Cluster. Operator and speaker share
// it, so they see the same objects in force.
//
// A Watcher follows Services, Nodes, EndpointSlices and Cilium's five kinds, these in v2 or else in
// v2alpha1.
//
// # Neighbours
//
// lboperator and speaker poll it, and pkg/k8s has the caches.
//
// # Rules
//
// A kind that cannot be read is an error and never an empty list.
//
// # After a restart
//
// The last good specs come from the annotations of the objects.
package lbconfig
