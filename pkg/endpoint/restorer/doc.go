// Package restorer restores the endpoints of the last agent.
//
// # What
//
// Restore registers the endpoints that package survey found, and leases their addresses.
// An endpoint whose labels are not known keeps its identity and policy in the kernel. A
// link for which no endpoint can be made keeps its number, slot and addresses as long as
// it exists.
//
// # Neighbours
//
// Reads the survey; uses endpointmanager, ipam, identity/cache, the ipcache and the maps.
// The agent calls it before it builds an endpoint or gives out a number or an address.
//
// # Rules
//
// Nothing that belongs to an existing link is given to another. A failure never prevents
// the start: it becomes a warning, which stands until a later attempt succeeds.
//
// # After a restart
//
// This package runs only then.
//
// # Try it
//
//	go test ./pkg/endpoint/restorer ./test/node -run 'N02|N25'
//
// # JOIN pkg/endpoint/survey
//
// Package survey finds the endpoints that outlived an agent, from their records and from
// the kernel.
//
// # What
//
// Take reads the records, Weir's links, the endpoint map, the ipcache, the routes and the
// programs on the links, and matches records with links. For a link without a usable
// record it makes one from the kernel: number, identity, addresses, MAC addresses,
// container, pod and mode. A link for which this is impossible is an Orphan: it keeps its
// number, slot and addresses as long as it exists.
//
// # Neighbours
//
// The daemon calls Take before it gives out any number, address or slot. identity/cache
// gets the numbers with known labels, endpointmanager the records, and ipam the
// addresses. Records are read by pkg/endpoint.
//
// # Rules
//
// A complete record counts more than the kernel. In the kernel, the endpoint map counts
// more than the mark on the link, and the mark more than the leases and the programs
// (which may be older). The mark does not have the labels that a runtime gave to a
// container without a Pod object; only the labels of a Pod object can replace them. State
// of the kernel that cannot be read is skipped: it never prevents a start. Of several records
// for one link, the kernel chooses one, and the others are set aside.
//
// # After a restart
//
// This package runs only then. Records of another boot are ignored.
package restorer
