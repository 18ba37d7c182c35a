// Package lbipam assigns load balancer addresses. Each round computes all assignments anew by a pure function, whose
// only record is the status of the Services. So a restart or a move from Cilium changes no address.
//
// Assign keeps the addresses in the statuses, then grants requests, and then serves the other Services, the oldest
// first. An address outside the pools stays, unless the Service was relabelled (labels.go) or has that of a node; even
// then it stays until a pool has a successor.
//
// The condition weir.net/AddressLabels records the labels that a Service had, so that a relabelled Service can be told
// from an edited pool.
//
// A Controller runs in the leading replica of the operator. It writes the statuses and Events of Services, the
// condition Valid and the last good specs.
//
// # Rules
//
//   - Any subset of the assignments may be written without causing a duplicate.
//   - An address is given out or moved only after lists of Services and pools that bypass the cache.
package lbipam
