// Package box starts a node in a box for a test: a lab with the real agent and
// plugin, its own folder of YAML, and a client of its API.
//
// # What
//
// Start builds a lab that the test's end takes down again, and fails the test if
// something is left over. StartCluster does the same with several nodes, and
// StartKubeCluster adds an API server as their source.
//
// The ways to wait (wait.go), to run a program (commands.go) and to fill an API server (kube.go) also serve
// tests without a box. Poll is the one loop that waits for a condition; Await, Eventually and Soon are its short forms.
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
