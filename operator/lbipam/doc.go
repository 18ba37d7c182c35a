// Package lbipam assigns load balancer addresses. It is a pure function whose only record is the
// status of the Services, so a restart or a move from Cilium changes no address.
//
// Assign keeps the addresses in the statuses, then grants requests, and then serves the other
// Services, the oldest first. An address outside the pools stays, unless the Service was relabelled
// (labels.go) or has that of a node; even then it stays until a pool has a successor.
//
// The condition weir.net/AddressLabels records the labels that a Service had, so that a relabelled
// Service can be told from an edited pool.
//
// # Neighbours
//
// lboperator writes the result.
//
// # Rules
//
// Any subset of the assignments may be written without causing a duplicate.
//
// # JOIN internal/service/lboperator
//
// Package lboperator is the operator's part of load balancer addresses. It computes all assignments
// anew in each round, so it has no state that a restart could lose.
//
// A Controller writes the statuses and Events of Services, the condition Valid and the last good specs.
//
// # Neighbours
//
// operator/cmd runs it in the leading replica, and lbipam decides.
//
// # Rules
//
// An address is given out or moved only after lists of Services and pools that bypass the cache.
package lbipam
