package ipcache

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/maps/ipcachemap"
	"github.com/weirnet/weir/pkg/util/fault"
)

// step is one call to the kernel: entries to write, or else prefixes to delete.
type step struct {
	name   string // of its fault points
	puts   []put
	gone   []netip.Prefix
	anyway bool // the step never waits, because it deletes entries of other programs
	// shutFor lists prefixes whose deletion is the only reason why the prefixes of this
	// step were closed. The step opens such a prefix again, unless a waiting prefix
	// inside it has no entry and overlaps with one of shutFor: its addresses would get a
	// wrong result.
	shutFor []netip.Prefix
}

func (s step) size() int { return len(s.puts) + len(s.gone) }

// single returns a step with only one of the entries.
func (s step) single(i int) step {
	if len(s.puts) > 0 {
		s.puts = s.puts[i : i+1]
	} else {
		s.gone = s.gone[i : i+1]
	}
	return s
}

// carryOut does the steps in order. If the kernel refuses a call, its entries are tried
// one by one. Refused entries wait, together with all entries that must not be changed
// before them.
func (c *IPCache) carryOut(steps ...step) (touched bool) {
	for _, s := range steps {
		if s = c.free(s); s.size() == 0 {
			continue
		}
		touched = true
		err := c.do(s)
		if err == nil {
			continue
		}
		for i := range s.size() {
			one := c.free(s.single(i))
			if one.size() == 0 {
				continue
			}
			if s.size() > 1 {
				err = c.do(one)
			}
			if err != nil {
				c.refuse(one, err)
			}
		}
	}
	return touched
}

// do makes one call and records the result.
func (c *IPCache) do(s step) error {
	if len(s.puts) > 0 {
		prefixes, entries := make([]netip.Prefix, len(s.puts)), make([]ipcachemap.Entry, len(s.puts))
		for i, x := range s.puts {
			prefixes[i], entries[i] = x.prefix, x.entry
		}
		if err := fault.Around(fault.IPCache, s.name, func() error { return c.cfg.Kernel.Write(prefixes, entries) }); err != nil {
			return fmt.Errorf("write it to the ipcache map: %w", err)
		}
	} else if err := fault.Around(fault.IPCache, s.name, func() error { return c.cfg.Kernel.Delete(s.gone...) }); err != nil {
		if s.anyway {
			return fmt.Errorf("delete an entry of another program from the ipcache map: %w", err)
		}
		return fmt.Errorf("delete it from the ipcache map: %w", err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, x := range s.puts {
		c.inKernel(x.prefix, &x.entry)
	}
	for _, p := range s.gone {
		c.inKernel(p, nil)
	}
	return nil
}

// refuse records that one entry waits for the next attempt.
func (c *IPCache) refuse(one step, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	p := slices.Concat(one.gone, prefixesOf(one.puts))[0]
	c.unsure = true // a batch may have done it before it failed
	c.waits(p, err)
}

// waits records that the change of a prefix must wait: because of err, or, if err is nil,
// for another waiting prefix. c.mu is held.
func (c *IPCache) waits(p netip.Prefix, err error) {
	if old, ok := c.waiting.get(p); !ok || old == nil {
		c.waiting.put(p, err)
	}
}

func prefixesOf(puts []put) (out []netip.Prefix) {
	for _, x := range puts {
		out = append(out, x.prefix)
	}
	return out
}

// free returns the part of a step that need not wait. While the new entry of an address
// waits, the address must keep its former result. So wider prefixes are neither written
// (except to close them) nor deleted, and narrower ones are not deleted.
func (c *IPCache) free(s step) step {
	if s.anyway {
		return s
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	out := step{name: s.name, puts: make([]put, 0, len(s.puts))}
	placed := c.placed
	for _, x := range s.puts {
		r, ok := c.realized.get(x.prefix)
		fresh := (!ok || !r.in) && x.prefix.Bits() > 0
		switch _, waits := c.waiting.get(x.prefix); {
		case waits:
		case x.entry != closed && c.uncovered(x.prefix, s.shutFor):
			c.waits(x.prefix, nil)
		case fresh && placed >= c.room-reservedPlaces: // entries that wait for their deletion still have a place
			c.waits(x.prefix, nil)
		default:
			if fresh {
				placed++
			}
			out.puts = append(out.puts, x)
		}
	}
	for _, p := range s.gone {
		switch _, _, inside := c.waiting.longest(p); { // p itself included
		case inside || c.uncovered(p, s.shutFor):
			c.waits(p, nil)
		default:
			out.gone = append(out.gone, p)
		}
	}
	return out
}

// uncovered reports whether a waiting prefix inside p has no entry, so that it gets the
// result of p. If shutFor is given, only prefixes that overlap with one of these count.
// c.mu is held.
func (c *IPCache) uncovered(p netip.Prefix, shutFor []netip.Prefix) (found bool) {
	c.waiting.under(p, func(q netip.Prefix, _ error) {
		r, ok := c.realized.get(q)
		found = found || q != p && (!ok || !r.in) && (shutFor == nil || slices.ContainsFunc(shutFor, q.Overlaps))
	})
	return found
}

// retryWaiting adds all waiting prefixes to this round if at least one of them is in it,
// because it was requested again or its waiting time is over. c.mu is held.
func (c *IPCache) retryWaiting() {
	due := false
	for p := range c.dirty {
		if _, due = c.waiting.get(p); due {
			break
		}
	}
	if !due {
		return
	}
	c.waiting.all(func(p netip.Prefix, _ error) { c.dirty[p] = struct{}{} })
	c.waiting = trie[error]{}
	c.unsure = true // so that the whole map is compared, also entries that nobody requested
}

// takeLate marks the prefixes that wait for a number or for the kernel.
func (c *IPCache) takeLate() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for p := range c.late {
		c.dirty[p] = struct{}{}
	}
	c.waiting.all(func(p netip.Prefix, _ error) { c.dirty[p] = struct{}{} })
}

// lateError returns an error about prefixes without a number; nil: there are none. c.mu
// is held.
func (c *IPCache) lateError() error {
	if len(c.late) == 0 {
		return nil
	}
	first := slices.SortedFunc(maps.Keys(c.late), netip.Prefix.Compare)[0]
	return fmt.Errorf("%d prefixes can get no identity, so they are closed (prefix-closed); for example %s: %w", len(c.late), first, c.late[first])
}

// refusedError returns an error about prefixes that the kernel refused; nil: there are
// none. c.mu is held.
func (c *IPCache) refusedError() error {
	if c.waiting.size == 0 {
		return nil
	}
	var first netip.Prefix
	cause := error(ipcachemap.ErrFull)
	c.waiting.all(func(p netip.Prefix, err error) {
		if !first.IsValid() && err != nil {
			first, cause = p, err
		}
	})
	return fmt.Errorf("%d prefixes could not be changed in the kernel; for example %s: %w", c.waiting.size, first, cause)
}
