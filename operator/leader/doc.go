// Package leader elects one replica of the operator, and keeps the others from writing.
//
// # What
//
// Election runs its work while the election of client-go holds a Lease. It adds a Fence, which is
// the transport of the work's clients.
//
// # Neighbours
//
// operator/cmd runs the controllers of own kinds as the work.
//
// # Rules
//
// A leader writes for at most 10 s after it began its last successful renewal. A successor waits
// until it has seen the Lease unchanged for 15 s. Each measures by its own monotonic clock.
// A replica is a candidate again only after its work has ended.
//
// # Try it
//
//	kubectl -n kube-system get lease weir-operator
package leader
