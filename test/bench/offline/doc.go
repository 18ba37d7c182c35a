// Package offline measures "weir policy table" and "weir policy diff" on large folders.
//
// # What
//
// BenchmarkCommands writes folders of 500 workloads, and of 5,000 policies with 20,000 pods.
// It runs a binary on them and reports the time, the CPU time and the largest resident memory.
//
// # Neighbours
//
// It runs bin/weir, or the binary of -weir, which may be of another version. With -former it also
// runs an older binary on the 5,000 policies, and reports the ratios.
//
// # Rules
//
// The aim for 500 workloads is 3 s and 300 MB. For 5,000 policies it is a third of the time of
// commit c41cb37, on two idle processors. A missed aim is no failure; a wrong exit code is.
//
// # Try it
//
//	make build && go test ./test/bench/offline -bench . -benchtime 1x
package offline
