// Package services gives a cluster the Services of its peers. It runs in the operator's leader, while there is a peer or an import.
//
// The Controller gathers the local objects, lets internal/mesh/serviceplan decide, and writes the differences.
// It also probes each peer's nodes on the path of the pods, because a peer's API server says nothing about that
// path: either may work without the other. And it asks their agents, and the backends outside the pod network (inquire.go).
//
// Global Services and the Multi-Cluster Services API are planned apart, so a fault of the second cannot stop a
// failover of the first. The second is off until the operator can list ServiceExports (clusterset.go).
// What cannot be read stays as it is.
package services
