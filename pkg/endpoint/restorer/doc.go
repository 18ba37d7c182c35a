// Package restorer restores the endpoints that outlived the last agent, from their records and from the kernel. The
// agent calls it at its start, before it builds an endpoint or gives out a number, an address or a slot.
//
// TakeSurvey reads the records, Weir's links, the endpoint map, the ipcache, the routes and the programs on the links,
// and matches records with links. For a link without a usable record it makes one from the kernel: number, identity,
// addresses, MAC addresses, container, pod and mode. A link for which this is impossible is an Orphan: it keeps its
// number, slot and addresses as long as it exists.
//
// Restore registers the endpoints of that Survey, and leases their addresses: pkg/identity/cache gets the numbers with
// known labels, pkg/endpointmanager the records, and pkg/ipam the addresses. An endpoint whose labels are not known
// keeps its identity and policy in the kernel.
//
// # Rules
//
//   - Nothing that belongs to an existing link is given to another.
//   - A failure never prevents the start: it becomes a warning, which stands until a later attempt succeeds. State of
//     the kernel that cannot be read is skipped.
//   - A complete record counts more than the kernel. In the kernel, the endpoint map counts more than the mark on the
//     link, and the mark more than the leases and the programs, which may be older.
//   - The mark does not have the labels that a runtime gave to a container without a Pod object; only the labels of a
//     Pod object can replace them.
//   - Of several records for one link, the kernel chooses one, and the others are set aside. Records of another boot
//     are ignored.
package restorer
