package cmd

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"math"
	"os"
	"runtime/debug"
	"slices"
	"time"

	"github.com/cilium/hive/cell"
	"github.com/vishvananda/netlink"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/datapath/nldump"
	"github.com/weirnet/weir/pkg/datapath/pinned"
	"github.com/weirnet/weir/pkg/datapath/sizing"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/maps/ctmap"
	"github.com/weirnet/weir/pkg/maps/policymap"
	"github.com/weirnet/weir/pkg/util/startup"
	"github.com/weirnet/weir/pkg/util/wait"
)

// sizeTables fixes the sizes of the maps for this run, and refuses those that exceed the memory limit.
func (c *Config) sizeTables(log *slog.Logger) error {
	c.sizes = c.mapSizes()
	a := c.sizing(c.sizes.Unused)
	n := c.sizes.CTEntries
	if c.CTEntries == 0 {
		n = a.Connections() // a larger table is charged to the agent that made it
	}

	former := max(c.pinnedSize(ctmap.IPv4), c.pinnedSize(ctmap.IPv6))
	if err := cmp.Or(a.Check(n), a.CheckFormer(former)); err != nil || a.Limit == 0 {
		return err
	}
	if !a.FitsWhenFull(n) {
		log.Warn("With full tables of connections the agent may exceed its memory limit; raise the limit, or lower conntrack-entries",
			"conntrack-entries", n, "tables-mib", a.FullBytes(n)>>20, "limit-mib", a.Limit>>20)
	}

	// The limit of all pods is no reason to collect garbage early.
	if debug.SetMemoryLimit(-1) == math.MaxInt64 && a.Limit < a.Memory/2 {
		debug.SetMemoryLimit(int64((a.Limit - a.IdleBytes(n)) * 3 / 4))
	}
	return nil
}

type memoryWatch struct {
	cell.In
	Maps     *pinned.Maps
	Warnings *health.Registry
}

// withMemoryWatch adds a step that warns before the kernel kills the agent.
func (c *Config) withMemoryWatch(m startup.Module) startup.Module {
	m.Steps = append(m.Steps, startup.Loop("watching the memory limit", c.watchMemory, startup.Runtime))
	return m
}

func (c *Config) watchMemory(ctx context.Context, m memoryWatch) error {
	const codeMemory = "memory-limit"
	for wait.Sleep(ctx, 10*time.Second) {
		var found []health.Warning
		a := c.sizing(c.sizes.Unused)
		maps := min(a.Kernel, a.IdleBytes(c.sizes.CTEntries)+m.Maps.Backups.MemoryBytes())
		if a.Limit != 0 && maps+sizing.AnonymousBytes(os.DirFS("/")) > a.Limit/10*9 {
			found = append(found, health.Warning{
				Code: codeMemory,
				Text: fmt.Sprintf("the agent and its maps take over 90 %% of its memory limit of %d MiB, so the kernel may kill it", a.Limit>>20),
				Next: "raise the limit, or lower conntrack-entries, flow-buffer or history-days",
			})
		}
		m.Warnings.Replace(codeMemory, found...)
	}
	return nil
}

func (c *Config) sizing(unused ctmap.Family) sizing.Agent {
	return sizing.Agent{
		Machine:    sizing.ReadMachine(os.DirFS("/")),
		IPv4:       unused != ctmap.IPv4,
		IPv6:       unused != ctmap.IPv6,
		NodePorts:  c.cluster.NodePorts,
		HostPolicy: c.host.Mode.On(),
		Backends:   c.BackendEntries,
		EventBytes: c.EventBytes,
	}
}

// mapSizes are the sizes of the kernel's maps.
func (c *Config) mapSizes() pinned.Sizes {
	s := pinned.Sizes{
		IPCacheEntries: c.IPCacheEntries,
		CTEntries:      c.CTEntries,
		BackendEntries: c.BackendEntries,
		EventBytes:     c.EventBytes,
		Policies:       policymap.Limits{Entries: int(c.PolicyEntries)},
	}

	switch {
	case c.chained.On: // it has no pool, so a pod may have either family
		if c.CTEntries == 0 && !c.usesIPv6() {
			s.Unused, s.UnusedEntries = ctmap.IPv6, sizing.SmallTable
		}
	case !c.pool.v6.IsValid():
		s.Unused = ctmap.IPv6
	case !c.pool.v4.IsValid():
		s.Unused = ctmap.IPv4
	}

	if s.CTEntries == 0 {
		n := c.sizing(s.Unused).Connections()
		s.CTEntries = cmp.Or(max(c.sizeInUse(ctmap.IPv4, n), c.sizeInUse(ctmap.IPv6, n)), n)
	}
	return s
}

// usesIPv6 reports whether the node has a global IPv6 address, or its pods such connections.
func (c *Config) usesIPv6() bool {
	addrs, err := nldump.Addrs(nil, netlink.FAMILY_V6)
	isGlobal := func(a netlink.Addr) bool { return a.IP.IsGlobalUnicast() }
	return err != nil || slices.ContainsFunc(addrs, isGlobal) || c.sizeInUse(ctmap.IPv6, 0) > 0
}

func (c *Config) pinnedSize(f ctmap.Family) uint32 {
	table, err := ctmap.Open(bpf.Root{Path: c.BPFRoot}, f)
	if err != nil {
		return 0
	}
	defer func() { _ = table.Close() }()
	return table.Map().MaxEntries()
}

// sizeInUse returns the size of a family's pinned table if its open connections would crowd a smaller one; else 0.
func (c *Config) sizeInUse(f ctmap.Family, smaller uint32) uint32 {
	table, err := ctmap.Open(bpf.Root{Path: c.BPFRoot}, f)
	if err != nil {
		return 0
	}
	defer func() { _ = table.Close() }()

	size := table.Map().MaxEntries()
	if size <= smaller {
		return 0
	}

	var open uint32
	err = table.Each(func(f ctmap.Flow) bool {
		if f.Established && (!f.InitiatorClosing || !f.ResponderClosing) {
			open++
		}
		return open <= smaller/2
	})
	if err == nil && open <= smaller/2 {
		return 0
	}
	return size
}
