// Package lxcmap holds the data plane's maps of endpoints: the endpoint of each address
// (weir_lxc) and the policy and settings of each endpoint (weir_epconfig).
//
// # What
//
// Map is a hash from address to endpoint. Config is a memory-mapped array by
// endpoint id whose first word names the policy slot and the policy revision,
// so that a new policy takes effect in one atomic store. Config also holds the flags,
// the destination MAC of all frames to the pod, and a copy of the pod's addresses, which
// Map.Put and Map.Delete maintain (Mirror). The copy saves a lookup: the program takes an id
// from the flow's entry, or guesses one for a SYN, and only compares the address. So an
// address leaves the copy before it leaves the map or goes to another endpoint.
// For a new flow, the program reads the pod's identities from Config too,
// unless they differ between the pod's IPv4 and IPv6 address.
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
