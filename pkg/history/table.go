package history

import (
	"cmp"
	"maps"
	"math"
	"math/bits"
	"net/netip"
	"slices"
	"time"
	"unique"
)

// Numbers of days to keep.
const (
	DefaultDays = 35 // a monthly job fits
	MaxDays     = 64 // the bits of Row.Days
)

// Table is a set with bounds. It widens the rows of noisy workloads, and never evicts a row for being rare.
type Table struct {
	Limit int // of rows; between two trims there may be an eighth more
	Bytes int // of the heap, likewise; 0: no limit

	set     Set
	named   map[lookup]*End
	days    sightings // of all that was added
	added   int       // rows since the last trim
	dropped uint64
}

// lookup is an outside address that a workload has reached by a name.
type lookup struct {
	from *End
	to   netip.AddrPort
}

func lookupOf(r *Row) lookup { return lookup{r.From, netip.AddrPortFrom(r.Example.ToAddr, r.Port)} }

// Add merges a row into the table, and reports whether its key is new.
func (t *Table) Add(r Row, now time.Time) bool {
	r.From, r.To = t.set.Intern(r.From), t.set.Intern(r.To)
	r.Request = r.Request.shortened()
	x := &r.Example
	for _, text := range []*string{&x.FromPod, &x.ToPod, &x.Rule, &r.Request.Path} {
		*text = unique.Make(*text).Value()
	}
	t.noteName(&r)
	t.noteDays(&r)

	known, hash := t.set.find(r.Key)
	if known != nil && Day(known.Last) >= max(Day(now), Day(r.Last))+MaxDays { // one of the two times is of a wrong clock
		if t.daysAround(r.Last) <= t.daysAround(known.Last) {
			r.First = known.First // the clock is behind
		} else {
			// The clock was ahead, and that Last would hide all sightings from now on.
			sooner := *known
			sooner.Last, sooner.Days = r.Last, 0
			t.set.rows[t.set.positions[hash]] = &sooner
		}
	}

	t.set.Add(r)
	if known == nil {
		t.added++
		if t.added > max(1024, len(t.set.rows)/9) {
			t.trim()
		}
	}
	return known == nil
}

// AddAll merges the rows of another table. They are in memory already, so it trims only when it has them all.
func (t *Table) AddAll(rows []*Row) {
	for _, r := range rows {
		t.set.Add(*r)
		t.noteDays(r)
	}
	t.added += len(rows)
	t.trim()
}

// Revise replaces each row for which a function returns another one. Rows that then have the same key are merged.
func (t *Table) Revise(revised func(*Row) *Row) {
	var all Set
	for _, r := range t.set.rows {
		row := *revised(r)
		row.From, row.To = t.set.Intern(row.From), t.set.Intern(row.To)
		all.Add(row)
	}
	t.rebuild(all.rows)
}

// sightings holds the bitmaps of Row.Days by the day of Row.Last.
type sightings map[int64]uint64

// between returns the days from one up to before another.
func (s sightings) between(from, to int64) map[int64]bool {
	days := map[int64]bool{}
	for last, bitmap := range s {
		for ; bitmap != 0; bitmap &= bitmap - 1 {
			if day := last - int64(bits.TrailingZeros64(bitmap)); from <= day && day < to {
				days[day] = true
			}
		}
	}
	return days
}

func (t *Table) noteDays(r *Row) {
	if t.days == nil {
		t.days = sightings{}
	}
	t.days[Day(r.Last)] |= r.Days
}

// daysAround counts the days with sightings near a time. Of two clocks, the one that has run for more days is taken to be right.
func (t *Table) daysAround(at time.Time) int {
	return len(t.days.between(Day(at)-MaxDays/2, Day(at)+MaxDays/2))
}

// maxNamed is the limit of t.named.
func (t *Table) maxNamed() int { return min(t.Limit, cmp.Or(t.Bytes, math.MaxInt)/bytesPerRow) }

func (t *Table) noteName(r *Row) {
	if t.named == nil {
		t.named = map[lookup]*End{}
	}
	if len(r.To.Names) > 0 && len(t.named) < t.maxNamed() {
		t.named[lookupOf(r)] = r.To
	}
}

// RestoreNames gives an outside address the names by which the same client has reached it before.
// A denied row stays as it is, since the missing lookup may be the reason.
func (t *Table) RestoreNames(r *Row) {
	if r.To.Prefix.IsSingleIP() && r.Outcome != Denied {
		r.From = t.set.Intern(r.From)
		r.To = cmp.Or(t.named[lookupOf(r)], r.To)
	}
}

// HasPassed reports whether a connection has a row that was not denied, at either end.
func (t *Table) HasPassed(k Key) bool {
	k.From, k.To = t.set.own(k.From), t.set.own(k.To)

	for _, k.Outcome = range []string{Allowed, Audited} {
		for _, k.Ingress = range []bool{false, true} {
			if row, _ := t.set.find(k); row != nil {
				return true
			}
		}
	}
	return false
}

// Rows returns all rows, within the bounds.
func (t *Table) Rows() []*Row {
	t.trim()
	return slices.Clone(t.set.rows)
}

// Select returns the rows that were seen since a time and have an end in a namespace; empty: in any.
// Later calls do not affect the result, whose rows nobody may change.
func (t *Table) Select(since time.Time, namespace string) Set {
	t.trim()
	return setOf(slices.DeleteFunc(slices.Clone(t.set.rows), func(r *Row) bool { return !r.IsSelected(since, namespace) }))
}

// IsSelected is the condition of Table.Select.
func (r *Row) IsSelected(since time.Time, namespace string) bool {
	return !r.Last.Before(since) && (namespace == "" || r.From.Namespace() == namespace || r.To.Namespace() == namespace)
}

// TakeDropped returns the number of rows since its last call that found no room even when widened.
func (t *Table) TakeDropped() (rows uint64) {
	t.trim()
	rows = t.dropped
	t.dropped = 0
	return rows
}

// Expire keeps today and a number of days before it. Only days with rows count, so a jump of the clock erases nothing.
// It returns the beginning of the first day; zero: there are no earlier ones.
func (t *Table) Expire(days int, now time.Time) time.Time {
	byLast := sightings{}
	for _, r := range t.set.rows {
		byLast[Day(r.Last)] |= r.Days
	}
	seen := byLast.between(math.MinInt64, Day(now))

	days = min(days, MaxDays-1) // today takes a bit too
	if len(seen) <= days {
		return time.Time{}
	}

	begin := time.Unix(slices.Sorted(maps.Keys(seen))[len(seen)-days]*86400, 0)
	t.replace(slices.DeleteFunc(t.set.rows, func(r *Row) bool { return r.Last.Before(begin) }))
	maps.DeleteFunc(t.days, func(last int64, _ uint64) bool { return last < Day(begin) })
	return begin
}

func (t *Table) replace(rows []*Row) {
	if len(rows) != len(t.set.rows) {
		t.rebuild(rows)
	}
}

// rebuild replaces the rows of the table, and frees the ends that none of them uses.
func (t *Table) rebuild(rows []*Row) {
	t.set = setOf(rows)
	maps.DeleteFunc(t.named, func(l lookup, to *End) bool {
		return !t.set.known[l.from] || !t.set.known[to] || len(t.named) >= t.maxNamed()/2
	})
	for _, r := range rows {
		t.noteName(r)
	}
}

// trim restores the bounds.
func (t *Table) trim() {
	if t.added == 0 {
		return
	}
	t.added = 0

	var passed, denied []*Row
	for _, r := range t.widen(t.set.rows, 1) {
		if r.Outcome == Denied {
			denied = append(denied, r)
		} else {
			passed = append(passed, r)
		}
	}

	all := room{t.Limit, cmp.Or(t.Bytes, math.MaxInt)}
	denied = t.fitDenied(denied, room{all.rows / 5, all.bytes / 5})
	t.replace(append(t.fit(passed, all.without(denied)), denied...))
}

// groupBy returns the smallest group first, and otherwise keeps the order.
func groupBy[K comparable](rows []*Row, keyOf func(*Row) K) (groups [][]*Row) {
	positions := map[K]int{}
	for _, r := range rows {
		key := keyOf(r)
		i, known := positions[key]
		if !known {
			i = len(groups)
			positions[key] = i
			groups = append(groups, nil)
		}
		groups[i] = append(groups[i], r)
	}

	slices.SortStableFunc(groups, func(a, b []*Row) int { return len(a) - len(b) })
	return groups
}
