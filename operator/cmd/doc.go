// Package cmd is the command line of weir-operator.
//
// # What
//
// It reads the flags, connects to the API server, runs the parts, and answers health probes
// and scrapes.
//
// # Neighbours
//
// The parts are operator/certs, operator/crds, operator/webhook and operator/status. The
// replica that operator/cmd elects also runs operator/gc, operator/ipam and the controller of operator/taints.
//
// # Rules
//
// A failed call to the API server is logged and repeated. Only a wrong flag or an address
// that is in use ends the process.
//
// # Try it
//
//	bin/weir-operator --help
//
// # JOIN operator/leader
//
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
package cmd
