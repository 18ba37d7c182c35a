// Package sizing chooses the size of the tables of connections, and checks it against the agent's memory limit.
//
// The kernel charges BPF maps to the cgroup that made them, and kills the agent if they exceed its limit.
// LRU tables take their memory at once, and backups as connections come. An automatic size leaves room for
// both, with all features that an object can turn on later. A given size is refused only if the first part cannot fit.
//
// Under a limit, the automatic size is halved, down to SmallTable, until full maps leave three eighths of the
// limit to the process. The agent keeps an existing larger table while the open connections would not fit into
// the smaller one. A chained node that starts without a global IPv6 address or such a connection gets a small IPv6 table.
package sizing
