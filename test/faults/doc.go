// Package faults kills a real agent at each fault point, and compares one with a model under
// random operations.
//
// Both tests run scripts with one operation on each line; world_test.go lists the operations.
// After each one, the test waits for a quiet point: the agent's tables equal the model, the
// kernel equals the tables, real packets get the model's verdicts, and nothing else is left.
// Packets are also sent during an operation, while the agent is held at a fault point and while
// it is dead. Those that the states before and after both deny must not arrive, and those that
// both allow must not be lost. The exception is an egress rule with a named port whose pods change.
//
// # Neighbours
//
// pkg/util/fault defines the points. The tests build agent, proxy and plugin with the tag "faults" into
// build/faults, and test/box starts the nodes. Some state files need a DNS server, etcd or an API
// server: neighbours_test.go.
//
// # Rules
//
// A listed point that is not reached fails the test, and so does a reached one that is not
// listed. A repair of drift fails the test unless the script caused the drift, because repairs
// would hide the agent's own mistakes. A seed fixes the script, but not the order of the
// agent's goroutines, so a replay may need several runs.
//
// # Try it
//
//	make build && go test -v ./test/faults
//	go test -v ./test/faults -run TestModel -seed 7 -after 250 -operations 500
//	go test -v ./test/faults -run TestModel -script FILE
//	go test -v ./test/faults -run TestKill -points 'station attach' -seed 31 -rounds 10
package faults
