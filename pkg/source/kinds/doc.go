// Package kinds lists the kinds of Kubernetes objects that an agent reads.
//
// All is the one table from which the agent's watches, the operator's watches and the readers of
// files take groups, versions and resources.
//
// # Neighbours
//
// pkg/source/objects converts the objects, and pkg/policy/k8s those of policies. A test of the chart
// compares its rights with the table.
//
// # Rules
//
// Namespaces come before pods in the table.
//
// # Try it
//
//	go test ./install -run Rights
package kinds
