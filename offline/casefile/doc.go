// Package casefile reads and plays files of policy cases: small worlds of pods,
// policies applied to them step by step, and the verdict that each pair of ends
// must get.
//
// # What
//
// Read reads a file of the format netpol-cases/1. The operations of a Step change a
// World; the tables of the Step then say which verdict every Cell must have.
// World.Simulate makes it a simulate.Cluster; Play runs a whole case on one.
//
// # Neighbours
//
// policy/k8s translates the objects of the steps, offline/simulate judges.
// "weir policy test" plays files; test/cases holds the file that Weir's own tests play.
//
// # Rules
//
// Pure. The cases define the right verdicts. Steps are cumulative: run them in order on
// one World. Cell.Skip skips cells without a meaning: an end with itself, or two ends
// that are not pods.
//
// # Try it
//
//	go test ./offline/casefile ./test/cases
package casefile
