// Package lxcmap holds the data plane's maps of endpoints: the endpoint of each address
// (weir_lxc) and the policy and settings of each endpoint (weir_epconfig).
//
// # What
//
// Map is a hash from address to endpoint. Config is a memory-mapped array by
// endpoint id whose first word names the policy slot and the policy revision,
// so that a new policy takes effect in one atomic store. It also holds the flags, the
// MAC of the pod's link, where all frames to the pod go, and the pod's addresses, which
// Put and Delete of the Map write there too (Mirror): a packet of a known flow finds its
// pod by the id that the flow's entry has, compares the address, and saves a lookup.
// A new flow finds the pod's identities there too, unless its two addresses differ in them.
//
// # Neighbours
//
// Written by pkg/endpoint/regenerator, also when pkg/ipcache tells of another
// prefix identity; read by the programs in bpf/.
//
// # Rules
//
// The contents of a policy slot are complete before SetPolicy names it.
// Revisions come from one counter: no two are equal, none is 0, and all are
// above those that a former agent left in the map. So a conntrack entry that
// carries the current revision was judged under the current policy.
// The agent writes a MAC only once: before a new pod's programs are attached (SetMAC), or
// if an older version left none (AdoptMAC). From then on the program writes it, with the
// source MAC of the last frame that had one of the pod's addresses. The MAC in weir_lxc
// is the one with which the link was made; programs of older versions use it. Clear
// raises the revision, so that no number is used again.
//
// # After a restart
//
// Both maps are recognised by their pin paths, <root>/maps/weir_lxc and
// <root>/maps/weir_epconfig. OpenOrCreateConfig reads every revision once.
//
// # Try it
//
//	go test ./pkg/maps/lxcmap
package lxcmap
