// Package cmd is the command line of weir-operator. It reads the flags, connects to the API server, runs the parts, and
// answers health probes and scrapes.
//
// The parts are operator/certs, operator/crds, operator/webhook and operator/status. The leading replica also runs
// operator/gc, operator/ipam and the controller of operator/taints. An Election runs this work while the election of
// client-go holds a Lease. It adds a Fence, which is the transport of the work's clients, and keeps the other replicas
// from writing.
//
// # Rules
//
//   - A failed call to the API server is logged and repeated. Only a wrong flag or an address that is in use ends the
//     process.
//   - A leader writes for at most 10 s after it began its last successful renewal. A successor waits until it has seen
//     the Lease unchanged for 15 s. Each measures by its own monotonic clock.
//   - A replica is a candidate again only after its work has ended.
//
// # Try it
//
//	bin/weir-operator --help
package cmd
