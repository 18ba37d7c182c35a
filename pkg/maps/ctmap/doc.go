// Package ctmap reads and cleans the data plane's connections (weir_ct4,
// weir_ct6), and holds the map of fragments (weir_frag).
//
// # What
//
// A Map is one family's LRU hash with one entry per flow. Dump turns entries
// into flows seen from their initiator, GC deletes what has expired, Purge what
// belongs to an address, TakeOver ends a change of the map's size. An observer gets the
// flows that GC and Purge delete. Pace says when the next GC is due. An established flow that the
// kernel has evicted still counts while it has a backup (pkg/maps/backupmap).
//
// # Neighbours
//
// Written by the programs in bpf/; read by the API, cleaned by pkg/endpoint
// (an address that changes its owner) and by a periodic job of the agent.
//
// # Rules
//
// The programs own the entries and change them at any time, so a dump is no
// snapshot. GC deletes an entry within a millisecond of having read that it
// expired, chunk by chunk. An address that is given to a new pod is purged
// after the old pod's programs are gone and before the new one's run, so that
// no connection of the old pod opens a way to the new one. The agent does that without
// a scan, by pkg/maps/purgemap.
//
// # After a restart
//
// The maps are recognised by their pin paths <root>/maps/weir_ct4, weir_ct6 and
// weir_frag. The entries stay valid, because policy revisions go on.
//
// If the size has changed, or the pinned map has layout 1, an empty map takes the pin
// and the former one is pinned beside it. The programs find it in weir_resized4/6 or, if it
// has layout 1, in weir_former4/6. Programs of the former agent use the former map alone
// until they are loaded again. Those of this agent look into both, copy flows that only
// the former one has, and write a flow into both when it begins or its state changes, so
// that it is known to whichever programs its packets pass. Dump and GC do not see a flow
// that only the former map has. TakeOver brings the rest over and removes the former map:
// first its pin, then the programs' reference to it. If an agent dies at any point, the
// programs go on with both maps, and the next agent finishes the change before it makes
// another one. If an agent of layout 1 died during a resize, a map of the current layout replaces
// the newer of its two maps, and the older one, which all programs know, stays the former map.
//
// A flow keeps its revisions, so one that is stale is judged again at its next packet, and
// a denied one stays denied. A live entry of the new map wins over the former
// map's. Once an entry is copied, further counts by the former agent's programs
// are lost. A smaller map is refused if it would be crowded by the open TCP connections.
//
// # Try it
//
//	go test ./pkg/maps/ctmap
package ctmap
