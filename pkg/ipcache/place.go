package ipcache

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/maps/ipcachemap"
)

// reservedPlaces are kept free in the kernel's map: one of each family for the
// prefix that contains all others, so that it can be closed at any time.
const reservedPlaces = 2

// closed is the entry of closed prefixes, which the data plane always denies.
var closed = ipcachemap.Entry{Identity: uint32(identity.ReservedClosed), PrefixIdentity: uint32(identity.ReservedClosed)}

// put is an entry to be written.
type put struct {
	prefix netip.Prefix
	entry  ipcachemap.Entry
}

// layout lists the entries to write and to delete, so that the kernel has the wanted
// entries as far as they fit.
type layout struct {
	puts []put
	gone []netip.Prefix
	left int // prefixes that have no room
}

// target returns the entry that the kernel should have for a prefix with room. A prefix
// that was closed before the start stays closed until all sources are complete, because
// the reason for closing it may not be known yet. c.mu is held.
func (c *IPCache) target(p netip.Prefix, r *realized) ipcachemap.Entry {
	if _, ok := c.sealed[p]; ok {
		return closed
	}
	return r.wish
}

// plan compares the kernel's entries with the wanted ones. If everything has room, it
// looks only at the tasks, else at all prefixes. c.mu is held.
func (c *IPCache) plan(tasks []task) layout {
	l := layout{puts: make([]put, 0, len(tasks))}
	if c.unsure || c.left > 0 || c.wanted > c.room-reservedPlaces {
		c.fit(&l)
	} else {
		for _, t := range tasks {
			if r, ok := c.realized.get(t.prefix); ok {
				l.compare(t.prefix, r, r.wanted, c.target(t.prefix, r))
			}
		}
	}
	// Narrow prefixes are written before wider ones and deleted after them. So an address
	// always has either its former result or its new one.
	slices.SortFunc(l.puts, func(a, b put) int { return narrowFirst(a.prefix, b.prefix) })
	slices.SortFunc(l.gone, func(a, b netip.Prefix) int { return narrowFirst(b, a) })
	return l
}

func narrowFirst(a, b netip.Prefix) int {
	return cmp.Or(cmp.Compare(b.Bits(), a.Bits()), a.Addr().Compare(b.Addr()))
}

// byAddress orders canonical prefixes like netip.Prefix.Compare, without masking them again.
func byAddress(a, b netip.Prefix) int {
	return cmp.Or(a.Addr().Compare(b.Addr()), cmp.Compare(a.Bits(), b.Bits()))
}

func (l *layout) compare(p netip.Prefix, r *realized, there bool, e ipcachemap.Entry) {
	switch {
	case there && (!r.in || r.kernel != e):
		l.puts = append(l.puts, put{p, e})
	case !there && r.in:
		l.gone = append(l.gone, p)
	}
}

// The ranks of prefixes if there is no room for all; the first rank gets places first. A
// prefix that contains others comes before them, because without it the next wider prefix
// would be closed. Within a rank the order of addresses decides. So the prefixes that are
// left out are close together, and few other addresses are closed with them.
const (
	rankLocal  = iota // this node
	rankOwn           // other addresses of the cluster
	rankAround        // prefixes of policies with others inside
	rankInner
	ranks
)

type candidate struct {
	prefix netip.Prefix
	*realized
	rank   int
	kept   bool
	closed bool
}

// candidates are all prefixes that are wanted or in the kernel, wide ones before
// those inside. c.mu is held.
func (c *IPCache) candidates() []candidate {
	all := make([]candidate, 0, c.realized.size)
	c.realized.all(func(p netip.Prefix, r *realized) { all = append(all, candidate{prefix: p, realized: r}) })
	var next netip.Prefix // the next wanted prefix after the present one
	for i := len(all) - 1; i >= 0; i-- {
		x := &all[i]
		if !x.wanted {
			continue
		}
		switch {
		case x.own && x.source >= SourceLocal:
			x.rank = rankLocal
		case x.own:
			x.rank = rankOwn
		case next.IsValid() && x.prefix.Contains(next.Addr()):
			x.rank = rankAround
		default:
			x.rank = rankInner
		}
		next = x.prefix
	}
	return all
}

// fit chooses the prefixes that get a place. For each prefix that is left out, it closes
// the nearest wider one, or the whole family if there is none. c.mu is held.
func (c *IPCache) fit(l *layout) {
	all := c.candidates()
	var places [ranks]int // first the requested places, then the available ones
	for _, x := range all {
		if x.wanted && x.prefix.Bits() > 0 {
			places[x.rank]++
		}
	}
	room := c.room - reservedPlaces
	for i := range places {
		places[i] = min(places[i], room)
		room -= places[i]
	}
	var around []int // the chosen prefixes that contain the present one, widest first
	var guard [2]bool
	for i := range all {
		x := &all[i]
		if !x.wanted {
			continue
		}
		for len(around) > 0 && !all[around[len(around)-1]].prefix.Contains(x.prefix.Addr()) {
			around = around[:len(around)-1]
		}
		switch {
		case x.prefix.Bits() == 0:
			x.kept = true
		case places[x.rank] > 0:
			places[x.rank]--
			x.kept = true
		}
		switch {
		case x.kept:
			around = append(around, i)
		case len(around) > 0:
			all[around[len(around)-1]].closed = true
		default:
			guard[family(x.prefix)] = true
		}
		if !x.kept {
			l.left++
		}
	}
	for i, everything := range everythings {
		if guard[i] {
			r, ok := c.realized.get(everything)
			if !ok {
				r = &realized{}
			}
			l.compare(everything, r, true, closed)
		}
	}
	for _, x := range all {
		if !x.kept && x.prefix.Bits() == 0 && guard[family(x.prefix)] {
			continue
		}
		e := closed
		if !x.closed {
			e = c.target(x.prefix, x.realized)
		}
		l.compare(x.prefix, x.realized, x.kept, e)
	}
}

// everythings are the prefixes that contain all others, by family.
var everythings = [2]netip.Prefix{
	netip.PrefixFrom(netip.IPv4Unspecified(), 0), netip.PrefixFrom(netip.IPv6Unspecified(), 0),
}

// steps orders the changes of a layout so that at every moment each address has its
// former result or its new one, or is closed. c.mu is held.
func (c *IPCache) steps(l layout) []step {
	count := c.placed
	for _, x := range l.puts {
		if r, ok := c.realized.get(x.prefix); (!ok || !r.in) && x.prefix.Bits() > 0 {
			count++
		}
	}
	if len(l.gone) == 0 || count <= c.room-reservedPlaces {
		return []step{{name: "write", puts: l.puts}, {name: "delete", gone: l.gone}}
	}
	// Deletions must make room first. Addresses that would wrongly fall to a wider prefix
	// meanwhile are closed until the end.
	going := map[netip.Prefix]struct{}{}
	for _, p := range l.gone {
		if p.Bits() > 0 {
			going[p] = struct{}{}
		}
	}
	shut := map[netip.Prefix]struct{}{}
	for p := range going {
		q, _, ok := c.realized.longestIf(p, func(q netip.Prefix, r *realized) bool {
			_, goes := going[q]
			return r.in && !goes
		})
		if !ok {
			q = everythings[family(p)]
		}
		shut[q] = struct{}{}
	}
	written := map[netip.Prefix]struct{}{}
	for _, x := range l.puts {
		written[x.prefix] = struct{}{}
	}
	var shutting, again []put // again: closed only during the deletions
	var guards []netip.Prefix // also closed only during the deletions, without a former entry
	var late []netip.Prefix   // everythings, deleted after all other changes
	for _, p := range l.gone {
		if p.Bits() == 0 {
			late = append(late, p)
		}
	}
	for q := range shut {
		r, ok := c.realized.get(q)
		if ok && r.in && r.kernel == closed {
			continue
		}
		shutting = append(shutting, put{q, closed})
		if _, ok := written[q]; ok || slices.Contains(late, q) {
			continue
		}
		if ok && r.in {
			again = append(again, put{q, r.kernel})
		} else {
			guards = append(guards, q)
		}
	}
	slices.SortFunc(again, func(a, b put) int { return narrowFirst(a.prefix, b.prefix) })
	first := slices.DeleteFunc(slices.Clone(l.gone), func(p netip.Prefix) bool { return p.Bits() == 0 })
	return []step{
		{name: "close", puts: shutting}, {name: "evict", gone: first}, {name: "fill", puts: l.puts},
		{name: "reopen", puts: again, shutFor: first}, {name: "unguard", gone: guards, shutFor: first}, {name: "delete", gone: late},
	}
}

// Check makes the worker compare the kernel's map with its own state soon, and revert
// changes by others.
func (c *IPCache) Check() {
	c.mu.Lock()
	c.doubted = true
	c.mu.Unlock()
	c.kick()
}

// reread reads the kernel's map, after a failure or for Check. unsure says that there was
// a failure; without one, the known state stays valid if the map cannot be read.
func (c *IPCache) reread() (unsure bool, err error) {
	c.mu.Lock()
	unsure, doubted := c.unsure, c.doubted
	c.mu.Unlock()
	if !unsure && !doubted {
		return false, nil
	}
	if !unsure {
		if same, err := c.confirm(); same || err != nil {
			return false, err
		}
	}
	entries, err := c.cfg.Kernel.Dump()
	if err != nil {
		return unsure, fmt.Errorf("read the ipcache map: %w", err)
	}
	changed := c.expel(entries)
	defer func() { // without the lock
		if changed > 0 && !unsure {
			c.onDrift(changed)
		}
	}()
	c.mu.Lock()
	defer c.mu.Unlock()
	var missing []netip.Prefix
	c.realized.all(func(p netip.Prefix, r *realized) {
		if _, ok := entries[p]; r.in && !ok {
			missing = append(missing, p)
		}
	})
	for _, p := range missing {
		c.inKernel(p, nil)
		changed++
	}
	for p, e := range entries {
		if r, ok := c.realized.get(p); !ok || !r.in || r.kernel != e {
			c.inKernel(p, &e)
			changed++
		}
	}
	c.unsure, c.doubted = c.unsure || changed > 0, false
	return unsure, nil
}

// confirm reports whether the kernel has exactly the known entries, and then ends the doubt.
// That is the usual result of a Check, so it needs no copy of the map.
func (c *IPCache) confirm() (same bool, err error) {
	same, count := true, 0
	err = c.cfg.Kernel.Each(func(p netip.Prefix, e ipcachemap.Entry) {
		c.mu.Lock()
		defer c.mu.Unlock()
		r, ok := c.realized.get(p)
		same, count = same && ok && r.in && r.kernel == e, count+1
	})
	if err != nil {
		return false, fmt.Errorf("read the ipcache map: %w", err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range everythings { // placed does not count them
		if r, ok := c.realized.get(p); ok && r.in {
			count--
		}
	}
	c.doubted = !same || count != c.placed
	return !c.doubted, nil
}

// expel deletes entries that only other programs can have written. It runs before all
// writes, because such entries may take the room that is needed to close prefixes.
func (c *IPCache) expel(entries map[netip.Prefix]ipcachemap.Entry) (gone int) {
	strange := step{name: "expel", anyway: true}
	c.mu.Lock()
	for p := range entries {
		if r, ok := c.realized.get(p); p.Bits() > 0 && (!ok || !r.in && !r.wanted) {
			strange.gone = append(strange.gone, p)
		}
	}
	c.mu.Unlock()
	if !c.carryOut(strange) {
		return 0
	}
	c.mu.Lock()
	for _, p := range strange.gone {
		if _, refused := c.waiting.get(p); !refused {
			delete(entries, p)
		}
	}
	c.mu.Unlock()
	c.onChange()
	return len(strange.gone)
}

// inKernel records the kernel's entry for a prefix; nil: there is none. c.mu is held.
func (c *IPCache) inKernel(p netip.Prefix, e *ipcachemap.Entry) {
	r, ok := c.realized.get(p)
	if !ok {
		if e == nil {
			return
		}
		r = &realized{source: SourceGenerated}
		c.realized.put(p, r)
	}
	if p.Bits() > 0 && r.in != (e != nil) {
		if r.in {
			c.placed--
		} else {
			c.placed++
		}
	}
	r.in, r.kernel = e != nil, ipcachemap.Entry{}
	if e != nil {
		r.kernel = *e
	}
	if !r.in && !r.wanted && len(r.holds) == 0 {
		c.realized.remove(p)
	}
}

// crowded says how many prefixes have no room; nil: none. c.mu is held.
func (c *IPCache) crowded() error {
	if c.left == 0 {
		return nil
	}
	return fmt.Errorf("%d of %d prefixes have no room, because the map has only %d places; traffic with their addresses is denied (prefix-closed): %w", c.left, c.wanted, c.room, ipcachemap.ErrFull)
}

// ObserveDrift sets a function that gets the number of entries that a Check has found changed by
// other programs, just before they are reverted. Call it before Start.
func (c *IPCache) ObserveDrift(found func(entries int)) { c.onDrift = found }
