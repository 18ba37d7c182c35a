// Package serviceplan decides which objects give a cluster the Services of its peers.
//
// A peer's backends become ordinary EndpointSlices, so every load balancer and DNS server finds them, and they
// outlast the operator. Global plans them for Services with Cilium's annotations. ClusterSet does so for the
// Multi-Cluster Services API, with a ServiceImport and a derived Service that holds the import's address.
//
// A peer's token cannot read ServiceExports. So each cluster announces its exports in EndpointSlices without
// endpoints (export.go), and each merges the announcements by itself, with the same result.
//
// Nothing is kept between two plans. For a peer that could not be read yet, the present copies stand in for
// its objects: a copy on standby still tells which of its backends were ready (standby.go).
//
// internal/mesh/services gathers the input and writes the result.
package serviceplan
