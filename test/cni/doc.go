// Package cni tests the CNI configuration with a real agent, runtime library and plugins.
//
// Other software chains a plugin or attaches a program, and the runtime asks for STATUS while
// the agent is down.
//
// # Neighbours
//
// test/box starts the node, and test/kube/apiserver its API server.
//
// # Rules
//
// The chained plugin is the distribution's tuning.
package cni
