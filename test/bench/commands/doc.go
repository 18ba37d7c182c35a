// Command commands measures how the commands of weir and the routes of its page grow with a cluster.
//
// It makes up clusters of several sizes (estate.go), writes each in several shapes (shapes.go), and runs every case
// of cases.go on them, once. It prints CPU time, peak memory and growth, with the worst first. A test compares the cases
// with the tree of commands and with the page's routes, so each new one needs a case or an exemption.
//
// A case that needs an agent gets a stand-in with the cluster's history and policies (agent.go), and one with --live
// also a stand-in for an API server (apiserver.go). Only the work of weir is counted.
//
// Ten times the workloads should cost at most 15 times the CPU time, unless the output grows faster. The aim for
// 3,000 workloads is 5 s and 500 MiB. A missed aim is marked, but is no failure; a wrong exit code is one.
//
// # Try it
//
//	make build && go run ./test/bench/commands
//	go run ./test/bench/commands -rows 'policy (test|ci).* plain$' -sizes 30,300
//	go run ./test/bench/commands -weir build/former/weir -limit 10s
package main
