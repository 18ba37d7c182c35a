// Package history holds the distinct connections of a node or a cluster, and the days on which each was seen.
//
// A ring of events forgets a nightly job within a minute of load. A set does not, and it has no counters: rows merge by
// minimum, maximum and OR, so neither order nor duplicates matter. Rows hold labels and never the numbers of identities
// or rules, which are local. A Record also says what its nodes could not see.
//
// A Table bounds a set by rows and bytes. The rare connection is the one that a policy would miss, so no row is evicted
// for being rare. A full table instead takes these steps, each of which loses more than the one before (room.go):
//
//  1. It merges the runs of a Job or the like, which differ only in their names (runs.go).
//  2. It widens the addresses, ports and names of the noisiest workloads, so the others stay exact (widen.go).
//  3. It drops the rows that are least likely to come again, by the ranks in runs.go.
//
// Of the denied rows it keeps the newest instead, because the denial that matters most is the fresh one.
//
// A node's clock may jump, so a Table never erases rows by the clock alone (table.go).
//
// A Store keeps a history in one packed file, and the file before it. Every question reads all rows, so an index would
// gain nothing, and gzip's checksum finds all damage.
//
// # After a restart
//
// The newest file that is whole counts. A damaged one is set aside, and one of a newer version is left alone.
package history
