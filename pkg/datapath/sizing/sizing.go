package sizing

import (
	"fmt"
	"math/bits"
)

// The automatic size follows the CPUs as that of kube-proxy does, as far as the node's memory allows.
// It ends earlier, because each entry has room for four backups.
const (
	connectionsPerCPU   = 32768
	usualConnections    = 131072
	memoryPerConnection = 32 << 10
	fewestConnections   = 65536
	mostConnections     = 262144

	// SmallTable is the least size under a memory limit, and that of a family which a chained node does not seem to use.
	SmallTable = 16384
)

const (
	mib          = 1 << 20
	smallestHeap = 32 * mib // of an agent that starts in a small cluster
)

// Machine is the node, with the agent's share of it.
type Machine struct {
	CPUs   int
	Memory uint64 // bytes
	Limit  uint64 // bytes of the agent's cgroup; 0: no limit
	Kernel uint64 // bytes of kernel memory in the cgroup that has this limit
}

// Agent has all that decides the memory of the maps, beside the number of connections.
type Agent struct {
	Machine
	IPv4, IPv6            bool
	NodePorts, HostPolicy bool
	Backends, EventBytes  uint32
}

// Connections returns the automatic size. It is a power of two, because the kernel rounds the buckets of a hash up to one.
// Under a limit, it is halved, down to SmallTable, until full tables fit.
// An agent keeps an existing larger table while its open connections would crowd the smaller one (pkg/maps/ctmap).
func (a Agent) Connections() uint32 {
	wanted := min(max(uint64(a.CPUs)*connectionsPerCPU, usualConnections), a.Memory/memoryPerConnection, mostConnections)
	n := uint32(1) << (bits.Len64(max(wanted, fewestConnections)) - 1)
	for n > SmallTable && !a.FitsWhenFull(n) {
		n /= 2
	}
	return n
}

// FitsWhenFull reports whether full tables leave the process its part of the limit. That part
// grows with the limit, because a high limit suggests a large cluster.
func (a Agent) FitsWhenFull(connections uint32) bool {
	return a.Limit == 0 || a.FullBytes(connections)+max(2*smallestHeap, a.Limit*3/8) <= a.Limit
}

// Check refuses a size with which the kernel would kill an idle agent.
func (a Agent) Check(connections uint32) error {
	need := a.IdleBytes(connections) + smallestHeap
	if a.Limit == 0 || need <= a.Limit {
		return nil
	}
	return fmt.Errorf("conntrack-entries %d, backend-entries %d and event-buffer %d need at least %d MiB, "+
		"but the agent's memory limit is %d MiB; "+
		"raise the limit (agent.resources.limits.memory in the chart), or lower these settings",
		connections, a.Backends, a.EventBytes, need/mib+1, a.Limit/mib)
}

// IdleBytes estimates the maps of a node that has a Service and no connection.
func (a Agent) IdleBytes(connections uint32) uint64 {
	const (
		bucket       = 16
		smallMaps    = 4 * mib
		perCPU       = 200 << 10
		socketTables = 4 * mib
	)

	n := uint64(connections)
	active := min(n, max(n/4, 65536)) // as in pkg/maps/lbmap
	translations := lruBytes(2*active+active/4, 44, 24)
	backends := bucket * uint64(a.Backends)
	bytes := smallMaps + socketTables + perCPU*uint64(a.CPUs) + uint64(a.EventBytes) + bucket*4*n + translations + backends

	if a.IPv4 {
		bytes += lruBytes(n, 16, 56)
	}
	if a.IPv6 {
		bytes += lruBytes(n, 40, 56)
	}
	if a.NodePorts {
		bytes += lruBytes(4*active, 44, 92) + translations/2 + backends
	}
	if a.HostPolicy {
		bytes += lruBytes(65536, 40, 16)
	}
	return bytes
}

// FullBytes adds the maps for HTTP and DNS rules, and all backups.
func (a Agent) FullBytes(connections uint32) uint64 {
	const (
		backup   = 256
		names    = 5 * mib
		mostRows = 81920
	)
	return a.IdleBytes(connections) + names + lruBytes(min(uint64(connections), mostRows), 40, 32) + 4*backup*uint64(connections)
}

// lruBytes counts each element's header and bucket, key and value.
func lruBytes(entries, key, value uint64) uint64 { return entries * (64 + (key+7)&^7 + (value+7)&^7) }
