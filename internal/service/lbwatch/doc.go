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
package lbwatch
