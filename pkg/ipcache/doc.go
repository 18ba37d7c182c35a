// Package ipcache maps addresses to identities, and keeps the kernel's map up to date.
//
// # What
//
// Sources attach metadata to prefixes: "this address is endpoint 7, identity
// 1001", "that one is a pod with these labels", "a remote node". Policies contain
// prefixes (the set P). For every prefix of these two sources the cache computes who it
// is (identity) and where it is (prefix identity), and one worker writes the result into
// the kernel.
//
// # Neighbours
//
// Fed by endpoint (local pods), node (nodes, pods elsewhere) and
// policy/repository (P). It acquires numbers from identity/cache, writes
// maps/ipcachemap and tells endpoints the prefix identity of their addresses. Read
// by the API and by weir why.
//
// # Rules
//
// If p is the longest match in P of an outside address, its identity and its
// prefix identity are both the number of {cidr:p, reserved:world-ipv4 or -ipv6};
// without a match there is no entry, which means world. An address with
// metadata keeps its identity. Its prefix identity is the number of {cidr:p},
// where p is its longest match among the prefixes of blocks that also match pods. Metadata
// names the exceptions, which are for an outside API server and for forwarded clients.
//
// The prefixes of a long list may share an identity, which has the label of their leader and cidr:shared.
//
// Of several owners of a prefix the strongest source wins, then the one that
// was not removed before, then the latest. Only an owner removes its metadata.
//
// One round of the worker has this order: acquire numbers, so that all policy maps know
// them; write entries, narrow before wide; delete entries, wide before narrow; tell
// endpoints; have open flows judged again; release numbers. Failures are tried again
// after 100 ms to 10 s, and other changes do not wait for them. A prefix that can have no
// number is closed until then. If the kernel refuses to write or delete an entry, its
// addresses keep their former result. To ensure this, wider prefixes are not written or
// deleted before the refused entry, and narrower ones are not deleted. Check, which is
// called regularly, reverts changes that others made to the kernel's map.
//
// An address is closed if the cache cannot give it the right identity. It then has the
// reserved identity closed, which the data plane denies in both directions, whatever the
// policies say. There are two reasons. First, a prefix or an owner cannot get a number.
// Second, the map has too little room: for each prefix that is left out, the nearest
// wider prefix is closed, or the whole family if there is none; narrower prefixes inside
// that have room stay open. The addresses of this node get room first, then others of the
// cluster, then policy prefixes that contain others, then the rest, each group in the
// order of addresses. Two places stay free, so that a whole family can always be closed.
// At every moment during a round, an address has its result from before the round or from
// after it, or is closed. Closed addresses open automatically when there is room again.
//
// # After a restart
//
// Start reads the kernel's entries. Until Prune, entries that no source has requested yet
// stay unchanged, the policy knows their prefix identities, and closed prefixes stay closed.
// Numbers are the same as before (identity/cache), so nothing is written that is already
// there. An entry whose leader has changed keeps its number until Thaw or Prune. Call Start only after the policies have been read and their prefixes have been set.
//
// # Try it
//
//	go test -race ./pkg/ipcache
package ipcache
