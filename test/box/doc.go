// Package box starts a node in a box for a test: a lab with the real agent and
// plugin, its own folder of YAML, and a client of its API.
//
// # What
//
// Start builds a lab that the test's end takes down again, and fails the test if
// something is left over. StartCluster does the same with several nodes.
//
// The ways to wait (wait.go) and to run a program (commands.go) also serve tests without a box.
//
// # Neighbours
//
// The tests in test/node and test/cluster use it; it uses cli/lab and pkg/api/client.
//
// # Rules
//
// The test function itself calls testutils.Kernel before Start. Binaries come
// from bin/ ("make build"), and must not be older than their sources.
//
// # Try it
//
//	make build && go test ./test/node
package box
