// Package backupmap holds the backups of established flows, which keep them safe from eviction.
//
// The programs write, restore and delete backups themselves; bpf/lib/backup.h has the design. The
// agent sets the limits, deletes the backups that have expired or whose pod is gone, and counts
// the connections that were lost because they had none.
//
// A flow's backups include its translation for a Service or a node port. Session affinities have backups too.
//
// # Neighbours
//
// pkg/datapath/pinned opens the maps, and gives pkg/maps/ctmap a Table for each family. The
// warnings are made by pkg/conditions.
//
// # Rules
//
// Whoever deletes a backup credits its accounts, by atomic operations on the shared ledger.
//
// # After a restart
//
// Both maps stay. A higher limit moves the backups into a larger hash; a lower one deletes none.
// Expire corrects the accounts if an agent was killed between a deletion and its credit.
package backupmap
