package pinned

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/maps/backupmap"
	"github.com/weirnet/weir/pkg/maps/ctmap"
	"github.com/weirnet/weir/pkg/maps/lxcmap"
)

// Postponed names the settings whose change has to wait for the next start, because
// the last agent was killed while it carried out another one.
func (m *Maps) Postponed(s Sizes) (names []string) {
	if s.Unused != ctmap.IPv4 && m.CT4.Map().MaxEntries() != s.CTEntries || s.Unused != ctmap.IPv6 && m.CT6.Map().MaxEntries() != s.CTEntries {
		names = append(names, "conntrack-entries")
	}
	if m.IPCache.Map().MaxEntries() != s.IPCacheEntries {
		names = append(names, "ipcache-entries")
	}
	if m.Events.Map().MaxEntries() != s.EventBytes {
		names = append(names, "event-buffer")
	}
	return names
}

// Use is what a map takes.
type Use struct {
	Name, Type string
	Pin        string // path
	MaxEntries uint32
	Bytes      uint64
}

// Uses tells the size of every map. Policy maps are counted together.
func (m *Maps) Uses(root bpf.Root) ([]Use, error) {
	lxc, err1 := m.LXC.MemoryBytes()
	ipcache, err2 := m.IPCache.MemoryBytes()
	metrics, err3 := m.Metrics.MemoryBytes()
	if err := errors.Join(err1, err2, err3); err != nil {
		return nil, fmt.Errorf("measuring maps: %w", err)
	}
	sizes := map[string]uint64{
		"weir_lxc": lxc, "weir_epconfig": m.Config.MemoryBytes(), "weir_policy": m.Slots.MemoryBytes(), "weir_ipcache": ipcache,
		"weir_ct4": m.CT4.MemoryBytes() + m.CT4.FormerBytes(), "weir_ct6": m.CT6.MemoryBytes() + m.CT6.FormerBytes(), "weir_frag": m.Fragments.MemoryBytes(),
		"weir_metrics": metrics, "weir_events": m.Events.MemoryBytes(), "weir_shares": m.Shares.MemoryBytes(), "weir_bandwidth": m.Bandwidth.MemoryBytes(),
		backupmap.Name: m.Backups.MemoryBytes(),
	}
	maps.Copy(sizes, m.Services.MemoryBytes())
	var out []Use
	for name, em := range m.Named() {
		if _, known := sizes[name]; !known {
			if info, err := em.Info(); err == nil {
				sizes[name], _ = info.Memlock()
			}
		}
		out = append(out, Use{Name: name, Type: em.Type().String(), Pin: root.Map(name), MaxEntries: em.MaxEntries(), Bytes: sizes[name]})
	}
	return out, nil
}

// SweepFlows removes expired connections, calls gone with each, and counts those
// that are left. It is for one caller at a time.
func (m *Maps) SweepFlows(gone func(ctmap.Flow)) (failed error) {
	now := bpf.FlowTime()
	since := ctmap.LongestInterval
	if m.swept > 0 {
		since = now - m.swept
	}
	var left [2]int
	m.swept, m.sweepIn = now, ctmap.LongestInterval
	for i, table := range []*ctmap.Map{m.CT4, m.CT6} {
		began := time.Now()
		deleted, n, err := table.GC(uint32(now.Seconds()), gone)
		s := ctmap.Swept{Deleted: deleted, Left: n, Size: int(table.Map().MaxEntries()), Since: since, Took: time.Since(began)}
		if m.OnSweep != nil {
			m.OnSweep([]string{"ipv4", "ipv6"}[i], s.Took, err)
		}
		left[i], m.sweepIn, failed = n, min(m.sweepIn, m.paces[i].Next(s)), errors.Join(failed, err)
	}
	m.flows.Store(&left)
	return errors.Join(failed, m.Backups.Expire(uint32(now.Seconds())))
}

// NextSweep tells the caller of SweepFlows how long to wait before the next call.
func (m *Maps) NextSweep() time.Duration { return cmp.Or(m.sweepIn, ctmap.LongestInterval) }

// EachFlow calls fn with the open connections until it returns false.
func (m *Maps) EachFlow(fn func(ctmap.Flow) bool) error {
	return errors.Join(m.CT4.Each(fn), m.CT6.Each(fn))
}

// Flows counts the connections of IPv4 and IPv6 that the last sweep left; false: there
// was no sweep yet.
func (m *Maps) Flows() (left [2]int, known bool) {
	if n := m.flows.Load(); n != nil {
		return *n, true
	}
	return left, false
}

// Crowded reports whether the last sweep found a table of connections nearly full.
func (m *Maps) Crowded() bool {
	left, _ := m.Flows()
	return crowds(left[0], m.CT4) || crowds(left[1], m.CT6)
}

// crowds tells whether a table is as full as it gets, or nearly. The kernel
// pushes connections out before all room is taken: each CPU keeps some of it free.
func crowds(flows int, table *ctmap.Map) bool {
	return 4*uint64(flows) >= 3*uint64(table.Map().MaxEntries())
}

// Hold holds the slot that is in force for a number. Where the slot holds no policy,
// everything is denied: the number leaves it, so that this stays when it gets one.
func (m *Maps) Hold(number uint16, group string) error {
	slot, _, err := m.Config.Policy(number)
	if err != nil || slot == 0 {
		return err
	}
	if err = m.Slots.Adopt(slot, group); err != nil {
		err = errors.Join(err, m.Config.SetPolicy(number, 0, m.Config.NextRevision()))
	}
	return err
}

// HoldWords holds the slots that are in force for numbers which no endpoint has, and
// returns these numbers: programs on links that nobody knows may go by them. One
// without a slot, for which everything is denied, is known by the MAC of its link, which
// is forgotten when a number is freed.
func (m *Maps) HoldWords(known func(uint16) bool) (held []uint16) {
	for n := range uint16(lxcmap.MaxEndpoints) {
		slot, _, err := m.Config.Policy(n)
		mac, macErr := m.Config.MAC(n)
		if n == lxcmap.NodeID || err != nil || macErr != nil || slot == 0 && mac.IsZero() || known(n) {
			continue
		}
		_ = m.Hold(n, fmt.Sprintf("number %d", n)) // it fails where there is no policy: everything is denied
		held = append(held, n)
	}
	return held
}
