package names

import (
	"cmp"
	"maps"
	"math"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/maps/namesmap"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/proxy/wire"
)

// address is an address that a selector matches.
type address struct {
	expires map[types.NameMatch]uint32 // desired
	entry   namesmap.Entry             // in the kernel; zero: none
	written []types.NameMatch          // the selectors of entry.Identity
	waiting uint32                     // since when its set has no number; 0: it has one
	due     uint32                     // time of the next sync
}

func newAddress() *address { return &address{expires: map[types.NameMatch]uint32{}} }

// latest returns the last expiry among selectors; 0 if the address has none of them.
func (a *address) latest(selectors []types.NameMatch) (last uint32) {
	for _, s := range selectors {
		last = max(last, a.expires[s])
	}
	return last
}

func (a *address) hasAll(selectors []types.NameMatch) bool {
	return !slices.ContainsFunc(selectors, func(s types.NameMatch) bool { return a.expires[s] == 0 })
}

// extend gives an address the selectors until expires at least, as far as the limits allow.
func (t *Table) extend(addr netip.Addr, selectors []types.NameMatch, expires uint32) {
	a := t.addresses[addr]
	for _, s := range selectors {
		if a == nil || a.expires[s] == 0 {
			if t.counts[s] >= maxPerSelector || a == nil && len(t.addresses) >= maxAddresses {
				t.config.Count(wire.NamesFull)
				continue
			}
			t.counts[s]++
		}
		if a == nil {
			a = newAddress()
			t.addresses[addr] = a
		}
		a.expires[s], a.due = max(a.expires[s], expires), 0
	}
}

// sync brings the kernel's entries of addrs up to date. It reports whether the agent has been
// asked for a number that one of them lacks.
func (t *Table) sync(addrs []netip.Addr, now uint32) (asked bool) {
	puts := map[netip.Addr]namesmap.Entry{}
	var gone []netip.Addr
	for _, addr := range addrs {
		a := t.addresses[addr]
		if a == nil {
			continue
		}
		t.expire(a, now)
		if len(a.expires) == 0 {
			a.due, gone = 0, append(gone, addr)
			continue
		}
		selectors := slices.Sorted(maps.Keys(a.expires))
		var entry namesmap.Entry
		if set, known := t.sets.byKey[keyOf(selectors)]; known {
			a.waiting, entry = 0, a.entryOf(set, addr)
		} else {
			asked = t.ask(selectors) || asked
			a.waiting, a.due = cmp.Or(a.waiting, now), 0
			entry = t.interim(a, addr, now)
		}
		if entry != a.entry {
			puts[addr] = entry
		}
	}
	if len(gone) > 0 && t.config.Kernel.Delete(gone...) == nil {
		for _, addr := range gone {
			delete(t.addresses, addr)
			t.config.Count(wire.NamesExpired)
		}
	}
	if len(puts) > 0 {
		t.write(puts)
	}
	return asked
}

func (t *Table) write(entries map[netip.Addr]namesmap.Entry) {
	err := t.config.Kernel.Put(entries)
	for addr, entry := range entries {
		a := t.addresses[addr]
		if err != nil {
			t.config.Count(wire.NamesFull)
			a.due = 0
			continue
		}
		if entry.Identity != a.entry.Identity {
			a.written = t.sets.byIdentity[entry.Identity].Selectors
		}
		a.entry = entry
	}
}

// expire removes the selectors that have run out or left the policy.
func (t *Table) expire(a *address, now uint32) {
	a.due = math.MaxUint32
	for s, expires := range a.expires {
		if expires > now && t.sets.all[s] {
			a.due = min(a.due, expires)
			continue
		}
		delete(a.expires, s)
		if t.counts[s]--; t.counts[s] == 0 {
			delete(t.counts, s)
		}
	}
}

func (a *address) entryOf(set types.NameSet, addr netip.Addr) namesmap.Entry {
	id := set.IPv6
	if addr.Is4() {
		id = set.IPv4
	}
	return namesmap.Entry{Identity: uint32(id), Expires: a.latest(set.Selectors)}
}

// interim returns the entry of an address whose set has no number: the identity that it has,
// or else that of the largest numbered subset.
func (t *Table) interim(a *address, addr netip.Addr, now uint32) namesmap.Entry {
	if last := a.latest(a.written); last != 0 && (a.hasAll(a.written) || now < a.waiting+grace) {
		return namesmap.Entry{Identity: a.entry.Identity, Expires: last}
	}
	var best types.NameSet
	for _, set := range t.sets.byKey {
		if len(set.Selectors) > len(best.Selectors) && a.hasAll(set.Selectors) {
			best = set
		}
	}
	return a.entryOf(best, addr)
}

// ask asks for a set once between two sweeps.
func (t *Table) ask(selectors []types.NameMatch) bool {
	key := keyOf(selectors)
	t.asked[key] = t.asked[key] || t.config.Want(selectors)
	return t.asked[key]
}
