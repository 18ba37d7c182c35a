// Package repository holds the policies in force and computes their effect on a pod.
//
// A Repository keeps policies by resource, the index of identities and pods, and the table of rule numbers. Resolve
// computes the map state of one subject; every change names the subjects and the identities that it concerns, so that
// only their lines are made again. A subject is resolved completely if a policy that selects it has changed, or a named
// port of its destinations.
//
// Expiring stands between the sources and the Repository, and ends the policy of "weir policy learn" at its deadline.
// So the end needs no command, operator, API server or disk.
//
// # Neighbours
//
// The sources (pkg/source) write policies; pkg/identity/cache (identities) and the daemon (pods) write the index. The
// endpoints resolve their policy through it and hear of changes; the ipcache hears of the prefixes in policies.
//
// # Rules
//
//   - One immutable state is replaced as a whole; readers never wait for writers.
//   - The revision grows with every change that can alter a map state.
//   - Only one change at a time is made and announced, so that everybody hears of revisions in order. An observer must
//     return before it makes a change itself. Resolve never waits.
//   - The prefixes of a policy are in the kernel before it, and stay until no endpoint enforces it any more (Hold).
//     Leaders are chosen for the old and the new policies together, so each shared identity is right for both.
//   - The named ports of a pod are in all policy maps before its address has its identity (ExpectPods).
//   - An identity may be removed (UpdateIdentities) only after the last subject that has it.
//   - A rule number is never used for another rule, also not by a later process: map entries, conntrack entries and
//     events may hold it.
//
// # After a restart
//
// rules.json in the state directory holds the rule numbers, and l7sets.json the L7 sets. Each is written before the
// kernel gets a new number, or removed if the disk is full. Everything else comes from the sources again. The sources
// also give a policy of "weir policy learn" again; its deadline then decides anew.
package repository
