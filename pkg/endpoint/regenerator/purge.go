package regenerator

import (
	"context"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weirnet/weir/pkg/datapath/pinned"
	"github.com/weirnet/weir/pkg/maps/ctmap"
	"github.com/weirnet/weir/pkg/maps/purgemap"
	"github.com/weirnet/weir/pkg/util/wait"
)

// restFactor keeps the early sweeps below 2 % of a CPU.
const restFactor = 50

// Purger ends the flows of addresses.
type Purger struct {
	maps    *pinned.Maps
	pending *purgemap.Maps
	scan    Conntrack
	added   chan struct{}
}

// NewPurger returns a purger. host deletes the flows of host policy; nil: that is off.
func NewPurger(m *pinned.Maps, host func([]netip.Addr) error) *Purger {
	return &Purger{
		maps:    m,
		pending: purgemap.New(m.Named()),
		scan:    Conntrack{IPv4: m.CT4, IPv6: m.CT6, Host: host},
		added:   make(chan struct{}, 1),
	}
}

// Purge starts to end the flows of the addresses. The result returns when no packet can use them any more.
// A new owner must draw its first revision after this call.
func (p *Purger) Purge(addrs []netip.Addr) func() error {
	if p.maps.CT4.Former() != nil || p.maps.CT6.Former() != nil { // no sweep reads these
		return p.scan.Purge(addrs)
	}

	revision := p.maps.Config.NextRevision()
	for _, addr := range addrs {
		if p.pending.Add(addr, revision) != nil { // the map is full
			return p.scan.Purge(addrs)
		}
	}
	wait.Signal(p.added)

	var host errgroup.Group
	if p.scan.Host != nil {
		host.Go(func() error { return p.scan.Host(addrs) })
	}
	return host.Wait
}

// RunSweeps calls sweep at the pace that the tables need. After a purge it does so earlier, so that
// the ends of the flows are soon reported. inUse tells whether a pod has an address.
func (p *Purger) RunSweeps(ctx context.Context, log *slog.Logger, sweep func() error, inUse func(netip.Addr) bool) {
	wait.Signal(p.added) // the last agent may have left purges
	for took := time.Duration(0); ; {
		due := time.After(p.maps.NextSweep())
		if !wait.Sleep(ctx, min(max(ctmap.ShortestInterval, restFactor*took), p.maps.NextSweep())) {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-due:
		case <-p.added:
			wait.Sleep(ctx, time.Second) // until the pod has started
		}

		began := time.Now()
		if err := p.sweepPending(sweep, inUse); err != nil {
			log.Warn("Expired connections were not removed; this is tried again", "error", err)
		}
		took = time.Since(began)
	}
}

func (p *Purger) sweepPending(sweep func() error, inUse func(netip.Addr) bool) error {
	pending, err := p.pending.Pending()
	if err != nil {
		return err
	}
	if err := sweep(); err != nil || len(pending) == 0 {
		return err
	}

	if err := p.maps.Backups.PurgeRecords(slices.Collect(maps.Keys(pending)), inUse); err != nil {
		return err
	}
	return p.pending.Finish(pending)
}
