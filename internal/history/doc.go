// Package history holds the distinct connections of a node or a cluster, and the days on which each was seen.
//
// A ring of events forgets a nightly job within a minute of load. A set does not, and it has no counters: rows merge by
// minimum, maximum and OR, so neither order nor duplicates matter. Rows hold labels and never the numbers of
// identities or rules, which are local. A Record also says what its nodes could not see.
//
// A Table bounds a set by rows and bytes. It merges runs, then widens, and at last drops what is least likely to come again.
// It widens the ranges with the most rows first, so unrelated rows usually stay exact. Too many combinations of names that share
// an address first become one row for each name. Only widening makes patterns: a looked-up name with "*" is left out of its end.
//
// The bytes are a quarter of the Go runtime's limit: GOMEMLIMIT, or three quarters of what BPF maps leave of the cgroup's limit.
//
// Of two times that are 64 days or more apart, a Table trusts the one around which it has recorded on more days. So
// known rows keep their dates while the clock is far behind. Only days that have rows count towards the retention.
//
// A Job counts as a CronJob's if its name ends with a time from 64 days before the connection to one day after it.
// That time is in minutes since 1970, so migrate-20261230 is a workload of its own.
//
// # A full table
//
// Runs are Jobs and the like whose names have the same stem. If their labels differ only in the Job's name, the last four
// keep their rows, and the fourth gets the days of the earlier ones. Next, the limits of widening shrink to an eighth,
// beginning with the largest workload. If that is not enough, rows get room in this order:
//
//  1. CronJobs, and workloads that were seen for more than a day.
//  2. Other Deployments, StatefulSets and DaemonSets.
//  3. Other pods, such as those of Jobs.
//  4. Such pods, if four later runs have made the same connection.
//
// A row between two pods has the later rank of the two. Within a rank, the largest namespaces and workloads lose their
// newest rows. Denied rows have no ranks: their clients get equal shares, and keep their newest rows.
// Rows are widened for room only if their own rank does not fit. Runs with labels of their own, such as a run's ID, are
// not merged, so they end in rank 4.
package history
