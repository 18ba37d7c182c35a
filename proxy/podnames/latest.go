package podnames

import (
	"cmp"
	"iter"
	"slices"

	"github.com/weirnet/weir/pkg/proxy/wire"
)

// renewAhead is the time before its end at which a record of a name in use is prolonged. Sweeps may be late.
const renewAhead = 3

// question is what a pod has asked a server.
type question struct {
	name string
	ipv4 bool
}

func questionOf(e *entry, r *record) question { return question{r.Names[0], e.addr.Is4()} }

// ownRecords visits the records of a pod's own lookups that open an address.
func (c *client) ownRecords() iter.Seq2[*entry, *record] {
	return c.records(func(r *record) bool { return r.class == classOwn && !r.Unnamed })
}

func (c *client) records(wanted func(*record) bool) iter.Seq2[*entry, *record] {
	return func(yield func(*entry, *record) bool) {
		for _, e := range c.entries {
			for _, r := range e.records {
				if wanted(r) && !yield(e, r) {
					return
				}
			}
		}
	}
}

// ownRecord is a record that findOwn has chosen.
type ownRecord struct {
	*entry
	*record
	latest bool // it belongs to the latest answer to its question
}

// findOwn returns the wanted ones among ownRecords. It indexes only their questions, because the
// lookups of all pods wait meanwhile.
func (c *client) findOwn(wanted func(*entry, *record) bool) (found []ownRecord) {
	latest := map[question]uint64{}
	for e, r := range c.ownRecords() {
		if wanted(e, r) {
			found = append(found, ownRecord{entry: e, record: r})
			latest[questionOf(e, r)] = 0
		}
	}
	if len(found) == 0 {
		return nil
	}

	for e, r := range c.ownRecords() {
		q := questionOf(e, r)
		if last, needed := latest[q]; needed {
			latest[q] = max(last, r.order())
		}
	}
	for i, r := range found {
		found[i].latest = r.order() == latest[questionOf(r.entry, r.record)]
	}
	return found
}

// keepNamesInUse prolongs all addresses of a name's latest answer while the pod uses any address of that name.
// A client that has resolved once needs the others to fail over. This serves the records that keepLatest does not.
func (t *Table) keepNamesInUse(c *client, now uint32) {
	endsSoon := func(e *entry, r *record) bool { return max(r.end(), e.usedUntil) <= now+renewAhead }
	ending := map[*record]*entry{}
	usedUntil := map[string]uint32{}
	for _, r := range c.findOwn(endsSoon) {
		if r.latest {
			ending[r.record] = r.entry
			usedUntil[r.Names[0]] = 0
		}
	}

	for e, r := range c.ownRecords() {
		if until, needed := usedUntil[r.Names[0]]; needed {
			t.readUse(e)
			usedUntil[r.Names[0]] = max(until, e.usedUntil)
		}
	}

	for r, e := range ending {
		if until := usedUntil[r.Names[0]]; until > max(r.Expires, e.usedUntil) {
			r.Expires = until
			t.touch(e)
		}
	}
}

// makeRoom removes up to an eighth of a pod's records, among those past their TTL that keep no address in use open.
// It takes the oldest, and those of latest answers last.
func (t *Table) makeRoom(c *client, now uint32) {
	if c.fullAt == now {
		return
	}

	rank := func(r ownRecord) uint64 {
		switch {
		case r.keptUntil != 0:
			return 2<<32 + uint64(r.Seen)
		case r.latest:
			return 1<<32 + uint64(r.Seen)
		}
		return uint64(r.Seen)
	}
	candidates := c.findOwn(func(_ *entry, r *record) bool { return r.Seen+min(r.TTL, maxTTL) < now })
	slices.SortFunc(candidates, func(a, b ownRecord) int { return cmp.Compare(rank(a), rank(b)) })

	goal := c.used[classOwn] * 7 / 8
	for _, old := range candidates {
		replaces := func(r *record) bool {
			return r != old.record && r.class == classOwn && containsAll(r.selectors, old.selectors)
		}
		t.readUse(old.entry)
		if old.usedUntil <= now || slices.ContainsFunc(old.records, replaces) {
			t.remove(old.entry, func(r *record) bool { return r == old.record })
			t.touch(old.entry)
		}
		if c.used[classOwn] <= goal {
			return
		}
	}
	c.fullAt = now
}

// evict removes the eighth of a pod's records that it has not asked for or used for the longest time.
// Open connections keep their identity, so they go on.
func (t *Table) evict(c *client) {
	for _, e := range c.entries {
		t.readUse(e)
	}

	lastUse := func(r ownRecord) uint32 {
		used := r.usedUntil - min(r.usedUntil, t.idle())
		return max(r.Seen, used)
	}
	candidates := c.findOwn(func(_ *entry, r *record) bool { return r.serial != t.answers }) // not those of the present answer
	slices.SortFunc(candidates, func(a, b ownRecord) int {
		// Times are whole seconds, so the order of the answers decides within one.
		return cmp.Or(cmp.Compare(lastUse(a), lastUse(b)), cmp.Compare(a.serial, b.serial))
	})

	for _, old := range candidates[:min(len(candidates), c.used[classOwn]/8)] {
		t.remove(old.entry, func(r *record) bool { return r == old.record })
		t.touch(old.entry)
	}
	t.config.Count(wire.NamesFull) // the pod may still have these answers in a cache
}
