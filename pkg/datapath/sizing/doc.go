// Package sizing chooses the size of the tables of connections, and checks it against the agent's memory limit.
//
// The kernel charges BPF maps to the cgroup that made them, and kills the agent if they exceed its limit.
// LRU tables take their memory at once, and backups as connections come. An automatic size leaves room for
// both, with all features that an object can turn on later. A given size is refused only if the first part cannot fit.
package sizing
