package ipcache

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/identity/cache"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/maps/ipcachemap"
	"github.com/weirnet/weir/pkg/util/fault"
	"github.com/weirnet/weir/pkg/util/wait"
)

// realized is the state of a prefix after the work of the worker.
type realized struct {
	wanted   bool // a source requests the prefix, or did before the start
	in       bool // the kernel has an entry
	own      bool
	untold   bool // the observer does not know the wanted entry yet
	source   Source
	wish     ipcachemap.Entry         // the wanted entry
	kernel   ipcachemap.Entry         // the entry in the kernel
	pod      identity.NumericIdentity // kept ready for pods inside; 0: none
	resource string
	holds    []identity.NumericIdentity // references taken for it
}

func (r *realized) entry(p netip.Prefix) Entry {
	return Entry{Prefix: p, Identity: identity.NumericIdentity(r.kernel.Identity),
		PrefixIdentity: identity.NumericIdentity(r.kernel.PrefixIdentity), Source: r.source, Resource: r.resource}
}

// task is one prefix in a round.
type task struct {
	prefix netip.Prefix
	want   want
	next   realized
	old    *realized // nil: the prefix was not requested and has no entry
	err    error     // the prefix can have no number, so next is closed
	// released lists the references that are no longer needed once the wanted entry is in
	// the kernel.
	released []identity.NumericIdentity
}

// Start reads the kernel's entries and starts the worker.
func (c *IPCache) Start(ctx context.Context) error {
	entries, err := c.cfg.Kernel.Dump()
	if err != nil {
		return fmt.Errorf("read the ipcache map: %w", err)
	}
	if err := c.restore(entries); err != nil {
		return err
	}
	if err := c.holdFormer(ctx, entries); err != nil {
		c.cfg.Logger.Warn("Rules for wide prefixes may miss the addresses of removed narrow ones until the start is complete", "error", err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	c.stop = cancel
	c.worker.Add(1)
	go func() {
		defer c.worker.Done()
		c.run(ctx)
	}()
	return nil
}

// restore takes over the entries of the kernel.
func (c *IPCache) restore(entries map[netip.Prefix]ipcachemap.Entry) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.room = c.cfg.Kernel.Room()
	for p, e := range entries {
		c.leftover[p] = struct{}{}
		if e.Identity == closed.Identity || e.PrefixIdentity == closed.PrefixIdentity {
			c.sealed[p] = struct{}{}
		}
		c.realized.put(p, &realized{wanted: true, wish: e, source: SourceRestored,
			own: e.PrefixIdentity != e.Identity && !identity.NumericIdentity(e.Identity).IsLocal()})
		c.inKernel(p, &e)
		if p.Bits() > 0 {
			c.wanted++
		}
	}
	if c.placed > c.room-reservedPlaces {
		return fmt.Errorf("the ipcache map has %d prefixes, but two of its %d places must stay free; raise ipcache-entries to at least %d", c.placed, c.room, c.placed+reservedPlaces)
	}
	return nil
}

// holdFormer takes references on the prefix identities in the kernel that the policies may no
// longer name. Their entries stay for a while, and a policy that did not know their numbers
// would miss these addresses in its rules for wider prefixes.
//
// It also holds and freezes the outside entries that would get another leader, because the restored maps
// know only the former number. That is still right: the agent starts with the policies that it has stored.
func (c *IPCache) holdFormer(ctx context.Context, entries map[netip.Prefix]ipcachemap.Entry) error {
	former := map[uint32]labels.LabelArray{}
	for _, e := range entries {
		if where := identity.NumericIdentity(e.PrefixIdentity); where.IsLocal() && former[e.PrefixIdentity] == nil {
			former[e.PrefixIdentity] = c.cfg.Identities.Held(where)
		}
	}

	var holders []*realized
	var sets []labels.LabelArray
	c.mu.Lock()
	c.frozen = map[netip.Prefix]struct{}{}
	for p, e := range entries {
		set := former[e.PrefixIdentity]
		_, named := c.prefixes.get(p)
		isOutside := e.Identity == e.PrefixIdentity
		_, willShare := c.leaders[p]
		switch {
		case len(set) == 0:
			continue
		case isOutside && (willShare || set.IsSharedPrefix()) && !set.Equal(c.outsideLabels(p)):
			c.frozen[p] = struct{}{}
		case isOutside && named:
			continue
		}
		r, _ := c.realized.get(p)
		holders, sets = append(holders, r), append(sets, set)
	}
	c.mu.Unlock()
	if len(sets) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, c.cfg.Timeout)
	defer cancel()
	results, err := c.cfg.Identities.AcquireAll(ctx, sets)
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, r := range results {
		if err == nil && r.Err == nil {
			holders[i].holds = append(holders[i].holds, r.Identity.ID)
		}
	}
	return err
}

// Stop ends the worker and waits for it. The kernel's entries stay.
func (c *IPCache) Stop() {
	if c.stop != nil {
		c.stop()
		c.worker.Wait()
	}
}

// Prune deletes the entries from before the start that no source has requested since.
// Call it when all sources are complete.
func (c *IPCache) Prune() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.thaw()
	for p := range c.leftover {
		c.mark(p)
	}
	for p := range c.sealed {
		c.mark(p)
	}
	c.leftover = map[netip.Prefix]struct{}{} // not clear, which would keep the memory
	clear(c.sealed)
}

// run makes a round after every change. Failed changes are tried again after a separate,
// growing delay, so that other changes need not wait for them.
func (c *IPCache) run(ctx context.Context) {
	pauses := wait.Backoff{First: c.cfg.RetryMin, Limit: c.cfg.RetryMax}
	var again <-chan time.Time // nil: nothing failed
	for {
		select {
		case <-ctx.Done():
			return
		case <-c.wake:
		case <-again:
			again = nil
			c.takeLate()
		}
		err := c.round(ctx)
		if ctx.Err() != nil {
			return
		}
		if err == nil {
			pauses.Reset()
			again = nil
			continue
		}
		if again != nil {
			continue
		}
		pause := pauses.Next()
		c.cfg.Logger.Warn("Some addresses could not be written into the kernel; trying again", "error", err, "after", pause)
		again = time.After(pause)
	}
}

// round writes all marked prefixes into the kernel. Prefixes that could not be announced
// to the policy are marked again. Prefixes without a number, or refused by the kernel,
// are recorded. The error covers all three cases.
func (c *IPCache) round(ctx context.Context) (err error) {
	unsure, unread := c.reread()
	if unsure && unread != nil {
		return c.finish(0, nil, unread)
	}
	tasks, upTo := c.collect()
	if err := c.number(ctx, tasks); err != nil {
		return c.finish(0, tasks, errors.Join(unread, err))
	}
	released := c.write(tasks)
	c.noteLate(tasks)
	return c.finish(upTo, nil, errors.Join(unread, c.release(ctx, released)))
}

// noteLate records which prefixes were closed because they have no number.
func (c *IPCache) noteLate(tasks []task) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range tasks {
		if t := &tasks[i]; t.err != nil {
			c.late[t.prefix] = t.err
		} else {
			delete(c.late, t.prefix)
		}
	}
}

// finish records the result and wakes the callers that wait for requests up to upTo; 0:
// nobody.
func (c *IPCache) finish(upTo uint64, failed []task, err error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, t := range failed {
		c.dirty[t.prefix] = struct{}{}
	}
	err = errors.Join(err, c.lateError(), c.refusedError())
	c.problem = errors.Join(err, c.crowded())
	if upTo > c.done {
		c.done = upTo
		close(c.advanced)
		c.advanced = make(chan struct{})
	}
	return err
}

// collect takes the marked prefixes and computes their wanted entries.
func (c *IPCache) collect() ([]task, uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.retryWaiting()
	tasks := make([]task, 0, len(c.dirty))
	dirty := slices.AppendSeq(make([]netip.Prefix, 0, len(c.dirty)), maps.Keys(c.dirty))
	slices.SortFunc(dirty, byAddress) // first, because neighbours share their paths in the tries
	for _, p := range dirty {
		t := task{prefix: p, want: c.desire(p)}
		if t.old, _ = c.realized.get(p); t.old != nil {
			t.released = t.old.holds
		}
		if _, restored := c.leftover[p]; restored && (!t.want.exists || t.old != nil && t.want.renumbers(t.old)) {
			continue // not requested yet, or the endpoints must be built first: Prune decides
		}
		if _, isFrozen := c.frozen[p]; isFrozen && !t.want.own {
			continue
		}
		delete(c.leftover, p)
		tasks = append(tasks, t)
	}
	c.dirty = map[netip.Prefix]struct{}{} // not clear, which would keep the memory of the largest batch
	return tasks, c.changes
}

// number acquires all numbers that the wanted entries need. A task that can have no
// number gets an error, and its prefix is closed. If the policy could not be told, number
// returns an error, and no task holds a reference.
func (c *IPCache) number(ctx context.Context, tasks []task) error {
	ctx, cancel := context.WithTimeout(ctx, c.cfg.Timeout)
	defer cancel()
	sets, asked := make([]labels.LabelArray, 0, len(tasks)), make([]func(cache.Result), 0, len(tasks))
	for i := range tasks {
		t := &tasks[i]
		w := t.want
		t.next = realized{own: w.own, source: w.source, resource: w.resource, wish: ipcachemap.Entry{PrefixIdentity: uint32(w.where)}}
		ask := func(set labels.LabelArray, into func(identity.NumericIdentity)) {
			if len(set) == 0 {
				return
			}
			sets = append(sets, set)
			asked = append(asked, func(r cache.Result) {
				if r.Err != nil {
					t.err = r.Err
					return
				}
				into(r.Identity.ID)
				if !r.Identity.ID.IsReserved() {
					t.next.holds = append(t.next.holds, r.Identity.ID)
				}
			})
		}
		if w.number != 0 {
			c.takeKnown(t, ask)
		}
		ask(w.labels, func(id identity.NumericIdentity) { t.next.wish.Identity = uint32(id) })
		ask(w.prefix, func(id identity.NumericIdentity) { t.next.wish.PrefixIdentity = uint32(id) })
		ask(w.pod, func(id identity.NumericIdentity) { t.next.pod = id })
	}
	if len(sets) > 0 {
		rs, err := c.cfg.Identities.AcquireAll(ctx, sets)
		if err != nil {
			return err
		}
		for i, r := range rs {
			asked[i](r)
		}
	}
	for i := range tasks {
		tasks[i].complete()
	}
	return nil
}

// takeKnown takes a reference on an existing number that an owner has given.
func (c *IPCache) takeKnown(t *task, ask func(labels.LabelArray, func(identity.NumericIdentity))) {
	if t.want.number.IsReserved() {
		t.next.wish.Identity = uint32(t.want.number)
		return
	}
	known, ok := c.cfg.Identities.LookupByID(t.want.number)
	if !ok {
		t.err = fmt.Errorf("identity %s of %s (%s) has no users any more", t.want.number, t.prefix, t.want.resource)
		return
	}
	ask(known.LabelArray, func(id identity.NumericIdentity) {
		t.next.wish.Identity = uint32(id)
		switch {
		case id == t.want.number:
		case c.cfg.Identities.Retain(t.want.number): // its set is moving to another number
			t.next.wish.Identity, t.next.holds = uint32(t.want.number), append(t.next.holds, t.want.number)
		default:
			t.err = fmt.Errorf("identity %s of %s (%s) was released meanwhile", t.want.number, t.prefix, t.want.resource)
		}
	})
}

// complete closes a prefix without a number. For an outside prefix it sets the identity
// also as prefix identity.
func (t *task) complete() {
	e := &t.next.wish
	if !t.want.exists {
		return
	}
	if len(t.want.pod) > 0 && t.next.pod == 0 {
		t.next.pod = identity.ReservedClosed
	}
	if e.Identity == 0 {
		e.Identity = closed.Identity
	}
	if !t.want.own {
		e.PrefixIdentity = e.Identity
	} else if len(t.want.prefix) > 0 && e.PrefixIdentity == 0 {
		e.PrefixIdentity = closed.PrefixIdentity
	}
}

// write writes the wanted entries into the kernel, as far as there is room and the kernel
// accepts them, and tells the endpoints. It returns the references that are no longer
// needed.
func (c *IPCache) write(tasks []task) (released []identity.NumericIdentity) {
	c.mu.Lock()
	for _, t := range tasks {
		c.adopt(t)
	}
	l := c.plan(tasks)
	steps := c.steps(l)
	c.unsure = false
	c.mu.Unlock()
	touched := c.carryOut(steps...)
	type told struct {
		addr netip.Addr
		Entry
	}
	var tell []told
	c.mu.Lock()
	c.noteLeft(l)
	for _, t := range tasks {
		r, ok := c.realized.get(t.prefix)
		if _, waits := c.waiting.get(t.prefix); waits && ok && t.old != nil { // the kernel may have the former entry: both keep their references
			r.holds, t.released = merge(t.released, r.holds)
		} else if ok && !waits && r.untold {
			r.untold = false
			tell = append(tell, told{t.prefix.Addr(), Entry{Identity: identity.NumericIdentity(r.wish.Identity), PrefixIdentity: identity.NumericIdentity(r.wish.PrefixIdentity)}})
		}
		released = append(released, t.released...)
	}
	c.mu.Unlock()
	for _, x := range tell {
		c.onAddress(x.addr, x.Identity, x.PrefixIdentity)
	}
	if touched {
		_ = fault.Around(fault.IPCache, "rejudge", func() error { c.onChange(); return nil }) // no test makes it fail
	}
	return released
}

// merge keeps one reference to each number of a and b and returns the others.
func merge(a, b []identity.NumericIdentity) (kept, surplus []identity.NumericIdentity) {
	for _, id := range slices.Concat(a, b) {
		if slices.Contains(kept, id) {
			surplus = append(surplus, id)
		} else {
			kept = append(kept, id)
		}
	}
	return kept, surplus
}

// adopt stores the wanted entry of a task for its prefix. c.mu is held.
func (c *IPCache) adopt(t task) {
	r := &realized{}
	old := t.old
	if old == nil {
		old = &realized{}
	}
	*r = t.next
	r.wanted, r.in, r.kernel = t.want.exists, old.in, old.kernel
	r.untold = r.wanted && r.own && t.prefix.IsSingleIP() && (old.untold || !old.own || !old.wanted || old.wish != r.wish)
	if t.prefix.Bits() > 0 && r.wanted != old.wanted {
		if r.wanted {
			c.wanted++
		} else {
			c.wanted--
		}
	}
	if r.wanted || r.in {
		c.realized.put(t.prefix, r)
	} else {
		c.realized.remove(t.prefix)
	}
}

// noteLeft records how many prefixes have no room. c.mu is held.
func (c *IPCache) noteLeft(l layout) {
	if l.left != c.left && l.left > 0 {
		c.cfg.Logger.Warn("Some prefixes have no room in the kernel's map, so they are closed", "prefixes", l.left, "room", c.room, "next", "raise ipcache-entries")
	}
	c.left = l.left
}

// release releases references, and waits until unused numbers are removed from the
// policy.
func (c *IPCache) release(ctx context.Context, ids []identity.NumericIdentity) error {
	if len(ids) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, c.cfg.Timeout)
	defer cancel()
	return c.cfg.Identities.Release(ids...)(ctx)
}

func waitError(ctx context.Context, problem error) error {
	err := fmt.Errorf("wait for addresses to reach the kernel: %w", ctx.Err())
	if problem != nil {
		err = fmt.Errorf("%w; last failure: %w", err, problem)
	}
	return err
}
