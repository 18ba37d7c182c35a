// Package sysctl changes kernel settings of the node so that they can be undone.
//
// # What
//
// Changes stores on disk the value of a setting before the first change; Undo restores
// it. Weir changes only the settings of ApplyNode (NodeSettings and accept_ra of links)
// and of VethSettings.
//
// # Neighbours
//
// Called by pkg/datapath/upkeep, at base initialisation, again and again, and in the
// agent's clean-up.
//
// # Rules
//
//   - Settings are those of the calling thread's network namespace.
//   - A setting that has the wanted value already is not touched and not undone.
//   - The record is written before the setting.
//   - Undo leaves a setting alone that somebody else has changed since.
//   - Settings of "all" interfaces and of other links stay unchanged, except forwarding
//     and accept_ra. The reverse path filter is neither needed nor a problem.
//   - Settings of a veth are not recorded, because they vanish with the veth.
//   - No setting of "default" for new interfaces is changed: it would reach every
//     interface that anybody makes on the node meanwhile. The host sides of pods
//     get theirs one by one.
//   - A link that accepts router advertisements (accept_ra 1) continues to accept them:
//     it gets accept_ra 2 before forwarding is switched on, and 1 again after Undo has
//     switched it off.
//   - Links that had forwarding switched on individually have it again after Undo.
//
// # After a restart
//
// The record is a JSON file in the state directory. A new process continues it, so that
// Undo restores the values from before the first agent. The first Apply restores settings
// that an older version changed and this one does not need. If the record is damaged, it
// is set aside; the node is still set up, but Undo cannot restore the former values.
//
// # Try it
//
//	go test ./pkg/datapath/sysctl
package sysctl
