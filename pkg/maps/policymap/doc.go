// Package policymap holds the node's policies (weir_policy): an array of maps
// with one slot per distinct policy.
//
// # What
//
// Slots hands out slots by contents: equal policies share one. A slot's map is
// complete before its number is returned, so that an endpoint takes a policy
// over by one store of the number (lxcmap.Config.SetPolicy). Update looks every wanted
// line up in a copy of the slot (table.go), and encodes and writes only the differences (delta.go).
//
// # Neighbours
//
// Written by pkg/endpoint, which makes keys and entries from a MapState; read
// by the programs in bpf/ and by the API.
//
// # Rules
//
// Slot 0 is never filled: it denies everything.
//
// A group is a set of endpoints that always have the same policy, one per
// identity and named ports. A slot is changed in place only while all its users
// are of one group, and only by a small delta. The delta must not change an
// existing line, and must not both add and remove lines in the same plane
// (identity and direction). Additions come first, denies before allows and long
// prefixes before short ones; then removals, allows first and short prefixes
// first. With this order, a packet that both the former and the new policy deny never
// passes. A delta of any size may be made in place if it only adds, or only removes,
// allow lines, and if that is less work than filling another slot. Such a delta
// never denies a packet that both policies allow. Every other change is written as a
// complete policy into another slot.
//
// A line that redirects is never added or removed in place. The kernel has it as a deny
// with an L7 set, so programs of older versions and those without L7 deny its flows.
//
// The caller has switched its endpoint to another slot before it calls Release.
// A released slot's map is replaced by a fresh one, but only after a grace
// period, so that no program still looks it up under the old number. The slot is
// reused only after a second grace period, when no program can still read the old map.
//
// Inserting into the outer array waits for a grace period (8 to 24 ms), so empty
// maps are kept ready; a goroutine adds more in batches. If there are
// enough spares, released slots free their maps and point to one shared
// empty map, which the last slot always holds. No descriptor of a
// slot's map is kept: it is opened by its id while it is written or read.
//
// No other program should write to the maps; Repair, which is called regularly, reverts
// such changes.
//
// # After a restart
//
// The outer array is recognised by its pin path <root>/maps/weir_policy, a slot
// by its number in the endpoint's configuration. Adopt takes it over as it is;
// its contents are read, so that an unchanged policy is not written again. A slot with a line
// that no agent can have written is replaced as a whole. A map that several
// slots share is no policy, so these are free at once. ReleaseUnadopted
// frees the slots that no restored endpoint claimed, and refills the spares. Until
// then only slots without a map of their own are used, and none is filled ahead.
//
// # Try it
//
//	go test ./pkg/maps/policymap
package policymap
