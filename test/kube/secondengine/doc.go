// Package secondengine follows the README on a cluster whose plugin enforces NetworkPolicies itself, and ignores all other kinds.
//
// A call needs both engines there, so advice that is right for Weir alone can cut traffic. Only real packets decide
// what is right: the scenario repeats every wanted call all the time, and compares each verdict with a connection.
//
// # Neighbours
//
// test/kube plays the scenario on two kubelets beside kube-router. test/laptop plays it without kubelets, beside a stand-in.
//
// # Rules
//
// A wrong answer of Weir fails its step, but the later steps still run.
//
// # Try it
//
//	make e2e SUBJECT=laptop RUN=SecondEngine
//	make test-chained CLUSTER=BesideKubeRouter
package secondengine
