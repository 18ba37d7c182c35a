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
// replica that operator/leader elects also runs operator/gc, operator/ipam and the controller of operator/taints.
//
// # Rules
//
// A failed call to the API server is logged and repeated. Only a wrong flag or an address
// that is in use ends the process.
//
// # Try it
//
//	bin/weir-operator --help
package cmd
