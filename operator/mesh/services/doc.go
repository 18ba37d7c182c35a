// Package services gives a cluster the Services of its peers. It runs in the operator's leader, while there is a peer
// or an import.
//
// A peer's backends become ordinary EndpointSlices, so every load balancer and DNS server finds them, and they outlast
// the operator. PlanGlobal plans them for Services with Cilium's annotations. PlanClusterSet does so for the
// Multi-Cluster Services API, with a ServiceImport and a derived Service that holds the import's address.
//
// A peer's token cannot read ServiceExports. So each cluster announces its exports in EndpointSlices without endpoints
// (export.go), and each merges the announcements by itself, with the same result.
//
// The Controller gathers the local objects, makes the plans, and writes the differences. It also probes each peer's
// nodes on the path of the pods, because a peer's API server says nothing about that path: either may work without the
// other. And it asks their agents, and the backends outside the pod network (inquire.go).
//
// Global Services and the Multi-Cluster Services API are planned apart, so a fault of the second cannot stop a failover
// of the first. The second is off until the operator can list ServiceExports (clusterset.go). What cannot be read stays
// as it is.
//
// Nothing is kept between two plans. For a peer that could not be read yet, the present copies stand in for its
// objects: a copy on standby still tells which of its backends were ready (standby.go).
package services
