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
//
// # Try it
//
//	make e2e SUBJECT=services RUN=Speaker
package lboperator
