// Package ipam leases pod addresses from the node's configured pools. The REST API asks it for the CNI plugin, and the
// endpoint's creator calls Confirm, Release and Restore.
//
// A lease is one address of each requested family. They are leased and released together. A lease made for a CNI ADD
// expires unless Confirm says that an endpoint uses it.
//
// The history keeps the order of the last 1,024 freed addresses. Reuse is put off because other nodes recognize a pod
// by its address, and learn of a change late.
//
// Each family has a Pool, which knows which addresses of its prefix are in use and by whom, and picks the next free
// one. A Pool is not safe for concurrent use.
//
// # Rules
//
//   - An owner (container and interface) has one lease: a second request returns the same lease if it fits the request,
//     and an error if not. An address has one owner.
//   - An endpoint gets only addresses that Claim found leased to it, or has leased for it.
//   - A lease is in the file before Allocate returns it; a change that cannot be written is undone. The file is renamed
//     into place without a sync: it survives kill -9, and a power cut ends the pods together with their leases.
//   - The next Allocate or Expire removes expired leases.
//   - The gateway, the network and broadcast addresses of IPv4 (not of a /31 or /32: RFC 3021) and the subnet-router
//     anycast address of IPv6 (RFC 4291 section 2.6.1) are not handed out. Pool.Take never picks an address that was
//     given to Avoid.
//   - An address that belongs to a node at the moment (Config.Foreign) is not leased; if a pod has leased it already,
//     the pod keeps it, and Conflicts reports it.
//   - With an API server as a source, a pod chooses its address only if its namespace allows that.
//   - Unless the caller names addresses, a pod gets its former ones back and never those of another live Pod object. An
//     object has the addresses in its status, or without any, those that the history has for its UID. Of the others,
//     the one that has been free for longest goes first. A freed address is handed out again after all others, or after
//     at least 1,024 others.
//
// # After a restart
//
// New reads leases.json. Restored endpoints call Restore, which makes their leases again if the file is lost.
// ReleaseLeftOver releases those of deleted endpoints. Nobody may call Allocate before that. A damaged or newer file is
// set aside with a warning. A lease whose address is in no pool any more stays with its owner until it is released.
//
// address-history.json outlives a reboot. Run syncs it after each change, and no lease waits for that. So a power cut
// can lose its last changes, but the addresses in the status of Pod objects are protected even then.
package ipam
