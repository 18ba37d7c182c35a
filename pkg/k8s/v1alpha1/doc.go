// Package v1alpha1 holds Weir's own kinds, of the API group weir.net. All are cluster-scoped.
//
// # What
//
// WeirIdentity gives a label set its number, WeirEndpointSlice lists the pods of a node, and
// WeirNode describes an agent. A WeirPool has the addresses from which nodes get their pod
// prefixes. A WeirClaim reserves one number or one prefix.
//
// # Neighbours
//
// pkg/k8s reads and writes them for agents and operator. operator/crds generates their CRDs.
//
// # Rules
//
// A name is a claim: the API server creates an object of one name only once, so no writer needs
// a lock. Raise Schema with every change of a type.
//
// # Try it
//
//	go generate ./operator/crds
//
// +groupName=weir.net
package v1alpha1
