package cmd

import (
	"math/bits"
	"runtime"

	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/datapath/pinned"
	"github.com/weirnet/weir/pkg/maps/ctmap"
	"github.com/weirnet/weir/pkg/maps/policymap"
)

// The default of conntrack-entries follows the CPUs as that of kube-proxy does, as far as the
// node's memory allows.
const (
	connectionsPerCPU   = 32768
	usualConnections    = 131072
	memoryPerConnection = 32 << 10
	fewestConnections   = 65536
	mostConnections     = 1 << 20
)

// connectionsFor returns a power of two, because the kernel rounds the buckets of a hash up to one.
func connectionsFor(cpus int, memory uint64) uint32 {
	n := min(max(uint64(cpus)*connectionsPerCPU, usualConnections), memory/memoryPerConnection, mostConnections)
	return 1 << (bits.Len64(max(n, fewestConnections)) - 1)
}

// connections is the room of the conntrack table of a family in use.
func (c *Config) connections() uint32 {
	if c.CTEntries != 0 {
		return c.CTEntries
	}
	var info unix.Sysinfo_t
	if unix.Sysinfo(&info) != nil {
		return fewestConnections
	}
	return connectionsFor(runtime.NumCPU(), info.Totalram*uint64(info.Unit))
}

// mapSizes are the sizes of the kernel's maps.
func (c *Config) mapSizes() pinned.Sizes {
	s := pinned.Sizes{IPCacheEntries: c.IPCacheEntries, CTEntries: c.connections(), BackendEntries: c.BackendEntries, EventBytes: c.EventBytes, Policies: policymap.Limits{Entries: int(c.PolicyEntries)}}
	switch {
	case c.chained.On: // it has both families, and no pool
	case !c.pool.v6.IsValid():
		s.Unused = ctmap.IPv6
	case !c.pool.v4.IsValid():
		s.Unused = ctmap.IPv4
	}
	return s
}
