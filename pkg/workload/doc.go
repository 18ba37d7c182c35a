// Package workload has the types for the objects of a cluster.
//
// # What
//
// Plain rows of pods, namespaces, nodes, services, endpoint slices, ingresses and groups of
// addresses. They come from a source of the cluster's state: a folder, later the
// Kubernetes API.
//
// # Neighbours
//
// Made by filesource; package tables keeps them.
//
// # Rules
//
// A row never changes. A pod that has ended, or that uses the node's network, does not
// own the addresses in its row (Pod.OwnsAddresses).
//
// # Try it
//
//	go test ./pkg/workload/tables
package workload
