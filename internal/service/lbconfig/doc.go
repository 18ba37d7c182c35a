// Package lbconfig reads Cilium's kinds for load balancer addresses. Its types have only the supported
// fields and are decoded strictly, so no field is dropped silently.
//
// Kind.Parse checks a spec, and Kind.Resolve falls back to the last good one. A Cluster holds these
// objects with the Services and Nodes.
//
// # Neighbours
//
// lbwatch fills a Cluster, lbipam and speaker/plan decide by it, and internal/offline/migration checks
// objects before a move.
//
// # Rules
//
// A spec counts as a whole or not at all.
package lbconfig
