package pinned

import (
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"os"
	"sync/atomic"
	"time"

	"github.com/cilium/ebpf"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/maps/backupmap"
	"github.com/weirnet/weir/pkg/maps/bandwidthmap"
	"github.com/weirnet/weir/pkg/maps/ctmap"
	"github.com/weirnet/weir/pkg/maps/eventsmap"
	"github.com/weirnet/weir/pkg/maps/exitmap"
	"github.com/weirnet/weir/pkg/maps/ipcachemap"
	"github.com/weirnet/weir/pkg/maps/lbmap"
	"github.com/weirnet/weir/pkg/maps/lxcmap"
	"github.com/weirnet/weir/pkg/maps/metricsmap"
	"github.com/weirnet/weir/pkg/maps/nodemap"
	"github.com/weirnet/weir/pkg/maps/policymap"
	"github.com/weirnet/weir/pkg/maps/proxymap"
	"github.com/weirnet/weir/pkg/maps/purgemap"
	"github.com/weirnet/weir/pkg/maps/routermap"
)

// Sizes are the rooms of the maps. 0 is what the map's package takes then.
type Sizes struct {
	IPCacheEntries uint32
	CTEntries      uint32 // of each family
	BackendEntries uint32 // of a map that does not exist yet
	EventBytes     uint32
	Policies       policymap.Limits
	// Unused is a family that new pods do not get, or 0. Its conntrack table is tiny, unless an
	// earlier agent has made it: running pods may still have that family.
	Unused ctmap.Family
	// UnusedEntries, if not 0, is the least room of that table, for a node whose pods may get the family after all.
	UnusedEntries uint32
}

// unusedEntries is the room of the conntrack table of an unused family.
const unusedEntries = 16

func (s Sizes) conntrack(root bpf.Root, f ctmap.Family) uint32 {
	if f != s.Unused {
		return s.CTEntries
	}
	if m, err := ebpf.LoadPinnedMap(root.Map(ctmap.Specs(f)[0].Name), nil); err == nil {
		defer m.Close()
		return max(m.MaxEntries(), s.UnusedEntries)
	}
	return max(unusedEntries, s.UnusedEntries)
}

// Maps are the maps of an agent, open.
type Maps struct {
	LXC       *lxcmap.Map
	Config    *lxcmap.Config
	Slots     *policymap.Slots
	IPCache   *ipcachemap.Map
	CT4, CT6  *ctmap.Map
	Backups   *backupmap.Map
	Fragments *ctmap.Fragments
	Metrics   *metricsmap.Map
	Events    *eventsmap.Map
	Shares    *eventsmap.Shares
	Bandwidth *bandwidthmap.Map
	Services  *lbmap.Maps
	Nodes     *nodemap.Map
	Tunnels   *nodemap.Tunnels
	Routers   *routermap.Maps
	Exits     *exitmap.Maps

	Forwarding *nodemap.Forwarding
	Datagrams  nodemap.Datagrams

	// Replaced are the maps that took the place of ones of another layout.
	Replaced []bpf.Replaced
	// OnSweep, if set before the first SweepFlows, gets the result for "ipv4" and for "ipv6".
	OnSweep func(family string, took time.Duration, err error)

	connections uint32 // Sizes.CTEntries
	purges      map[string]*ebpf.Map
	closers     []io.Closer
	l7          atomic.Pointer[L7Maps]
	flows       atomic.Pointer[[2]int] // that the last sweep left; nil: there was none yet

	paces   [2]ctmap.Pace
	swept   time.Duration // bpf.FlowTime of the last sweep
	sweepIn time.Duration
}

// Open opens the pinned maps or creates them.
func Open(root bpf.Root, s Sizes) (*Maps, error) {
	return open(root, s, formers())
}

func open(root bpf.Root, s Sizes, formers map[string][]bpf.Layout) (_ *Maps, err error) {
	if err := CheckLayout(root); err != nil {
		return nil, err
	}
	m := &Maps{}
	if m.Replaced, err = convert(root, s, formers); err == nil {
		err = m.open(root, s)
	}
	if err == nil {
		err = m.raiseRevision()
	}
	if err == nil {
		err = writeLayout(root, Layout)
	}
	if err != nil {
		return nil, errors.Join(err, m.Close())
	}
	return m, nil
}

// open stops at the first map that cannot be had; Close closes those before it.
func (m *Maps) open(root bpf.Root, s Sizes) (err error) {
	if m.LXC, err = lxcmap.OpenOrCreate(root); err != nil {
		return err
	}
	m.closers = append(m.closers, m.LXC)
	if m.Config, err = lxcmap.OpenOrCreateConfig(root); err != nil {
		return err
	}
	m.closers = append(m.closers, m.Config)
	if err = m.LXC.Mirror(m.Config); err != nil {
		return err
	}
	if m.Slots, err = policymap.Open(root, s.Policies); err != nil {
		return err
	}
	m.closers = append(m.closers, m.Slots)
	if m.IPCache, err = ipcachemap.OpenOrCreate(root, s.IPCacheEntries); err != nil {
		return err
	}
	m.closers = append(m.closers, m.IPCache)
	if m.CT4, err = ctmap.OpenOrCreate(root, ctmap.IPv4, s.conntrack(root, ctmap.IPv4)); err != nil {
		return err
	}
	m.closers = append(m.closers, m.CT4)
	if m.CT6, err = ctmap.OpenOrCreate(root, ctmap.IPv6, s.conntrack(root, ctmap.IPv6)); err != nil {
		return err
	}
	m.closers = append(m.closers, m.CT6)
	m.connections = cmp.Or(s.CTEntries, ctmap.DefaultEntries)
	if m.Backups, err = backupmap.OpenOrCreate(root, m.connections); err != nil {
		return err
	}
	m.closers = append(m.closers, m.Backups)
	m.CT4.UseBackups(m.Backups.Table(backupmap.Conntrack4))
	m.CT6.UseBackups(m.Backups.Table(backupmap.Conntrack6))
	if m.Fragments, err = ctmap.OpenOrCreateFragments(root); err != nil {
		return err
	}
	m.closers = append(m.closers, m.Fragments)
	if m.Metrics, err = metricsmap.OpenOrCreate(root); err != nil {
		return err
	}
	m.closers = append(m.closers, m.Metrics)
	if m.Events, err = eventsmap.OpenOrCreate(root, s.EventBytes); err != nil {
		return err
	}
	m.closers = append(m.closers, m.Events)
	if m.Shares, err = eventsmap.OpenOrCreateShares(root); err != nil {
		return err
	}
	m.closers = append(m.closers, m.Shares)
	if m.Bandwidth, err = bandwidthmap.OpenOrCreate(root); err != nil {
		return err
	}
	m.closers = append(m.closers, m.Bandwidth)
	if err = lbmap.ReserveBackends(root, s.BackendEntries); err != nil {
		return err
	}
	if m.Services, err = lbmap.OpenOrCreate(root, m.connections); err != nil {
		return err
	}
	m.closers = append(m.closers, m.Services)
	if m.Nodes, err = nodemap.OpenOrCreate(root); err != nil {
		return err
	}
	m.closers = append(m.closers, m.Nodes)
	if m.Tunnels, err = nodemap.OpenTunnels(root); err != nil {
		return err
	}
	m.closers = append(m.closers, m.Tunnels)
	if m.Routers, err = routermap.OpenOrCreate(root); err != nil {
		return err
	}
	m.closers = append(m.closers, m.Routers)
	if m.Exits, err = exitmap.OpenOrCreate(root); err != nil {
		return err
	}
	m.closers = append(m.closers, m.Exits)
	if m.Forwarding, err = nodemap.OpenForwarding(root); err != nil {
		return err
	}
	m.closers = append(m.closers, m.Forwarding)
	if m.Datagrams, err = nodemap.OpenDatagrams(root); err != nil {
		return err
	}
	m.closers = append(m.closers, m.Datagrams)
	m.purges = map[string]*ebpf.Map{}
	for _, spec := range purgemap.Specs() {
		if m.purges[spec.Name], err = bpf.OpenOrCreate(spec, root.Map(spec.Name)); err != nil {
			return err
		}
		m.closers = append(m.closers, m.purges[spec.Name])
	}
	if _, err := os.Lstat(root.Map(proxymap.DeviceName)); err == nil {
		if _, err := m.OpenL7(root); err != nil {
			return err
		}
	}
	return m.Bandwidth.Mirror(m.Config.SetLimited)
}

// Named are the maps by their names in C.
func (m *Maps) Named() map[string]*ebpf.Map {
	all := map[string]*ebpf.Map{
		"weir_lxc": m.LXC.Map(), "weir_epconfig": m.Config.Map(), "weir_policy": m.Slots.Map(), "weir_ipcache": m.IPCache.Map(),
		"weir_ct4": m.CT4.Map(), "weir_ct6": m.CT6.Map(), "weir_frag": m.Fragments.Map(),
		"weir_metrics": m.Metrics.Map(), "weir_events": m.Events.Map(), "weir_shares": m.Shares.Map(),
		"weir_bandwidth": m.Bandwidth.Map(), nodemap.Name: m.Nodes.Map(), nodemap.TunnelsName: m.Tunnels.Map(),
		nodemap.DatagramsName: m.Datagrams.Map,
	}
	maps.Copy(all, m.CT4.Shown())
	maps.Copy(all, m.CT6.Shown())
	maps.Copy(all, m.Backups.Named())
	maps.Copy(all, m.Services.Named())
	maps.Copy(all, m.Routers.Named())
	maps.Copy(all, m.Exits.Named())
	maps.Copy(all, m.Forwarding.Named())
	maps.Copy(all, m.purges)
	maps.Copy(all, m.L7().Named())
	return all
}

// resized is a map that took the place of one of another size.
type resized interface {
	Former() *ebpf.Map
	TakeOver() error
}

// TakeOver takes what former maps of other sizes hold over, of those that are
// unused, which says that no program knows them any more, and reports whether
// there is no former map left. Call it again until then.
func (m *Maps) TakeOver(ctx context.Context, unused func(context.Context, *ebpf.Map) (bool, error)) (done bool, err error) {
	done = true
	for _, r := range []resized{m.CT4, m.CT6, m.Events} {
		former := r.Former()
		if former == nil {
			continue
		}
		ok, err := unused(ctx, former)
		if err == nil && ok {
			err = r.TakeOver()
		}
		if err != nil {
			return false, err
		}
		done = done && r.Former() == nil
	}
	return done, nil
}

// Close closes what is open, last opened first. Pins stay.
func (m *Maps) Close() error {
	var errs []error
	for i := len(m.closers) - 1; i >= 0; i-- {
		errs = append(errs, m.closers[i].Close())
	}
	m.closers = nil
	return errors.Join(errs...)
}
