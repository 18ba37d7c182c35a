package suggest

import (
	"fmt"
	"math/bits"
	"slices"
	"strings"
	"time"

	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/util/spell"
)

// evidence is why a flow or a peer has a rule. It does not change once all sightings are taken.
type evidence struct {
	first, last time.Time
	days        uint64 // bit i: seen i days before last; 0: not recorded
	service     string // one through which it was called
	notes       []string
}

func (s *sighting) evidence() *evidence {
	e := &evidence{days: 1, service: s.service}
	if s.series != nil {
		e.first, e.last = s.series.First, s.series.Last
	}
	if s.row != nil {
		e.first, e.last = s.row.First, s.row.Last
		e.days = max(1, s.row.Days)
	}
	if s.note != "" {
		e.notes = []string{s.note}
	}
	return e
}

// with returns the sum of both. Either may be nil.
func (e *evidence) with(o *evidence) *evidence {
	if e == nil || e == o {
		return o
	}
	if o == nil {
		return e
	}
	if e.days == 0 || (o.days != 0 && o.last.After(e.last)) {
		e, o = o, e
	}

	sum := *e
	if o.days != 0 {
		sum.days |= o.days << (history.Day(e.last) - history.Day(o.last))
		if o.first.Before(e.first) {
			sum.first = o.first
		}
	}
	sum.service = max(e.service, o.service)
	if len(o.notes) > 0 {
		sum.notes = slices.Compact(slices.Sorted(slices.Values(slices.Concat(e.notes, o.notes))))
	}
	return &sum
}

func (e *evidence) withNote(note string) *evidence { return e.with(&evidence{notes: []string{note}}) }

// isBrief reports whether the flow was seen at one time only.
func (e *evidence) isBrief() bool {
	return e != nil && e.days != 0 && e.last.Sub(e.first) < time.Minute
}

// commentOn says who the peers of a rule are, and how often they were seen. Notes follow in lines of their own.
// So an outside host keeps its name there, even if a NetworkPolicy must allow it by its address.
func (r rule) commentOn(peers []end, dir types.Direction) string {
	if r.comment != "" {
		return r.comment
	}

	var names []string
	var seen *evidence
	for _, p := range peers {
		seen = seen.with(p.seen)
		switch {
		case p.seen == nil || p.seen.days == 0:
		case dir == types.Egress && p.seen.service != "":
			names = append(names, "Service "+p.seen.service)
		default:
			names = append(names, p.title())
		}
	}

	if seen == nil {
		return ""
	}
	if names == nil {
		return strings.Join(seen.notes, "\n")
	}

	slices.Sort(names)
	line := fmt.Sprintf("%s, seen on %s", some(slices.Compact(names), 3), spell.Count(bits.OnesCount64(seen.days), "day"))
	return strings.Join(append([]string{line}, seen.notes...), "\n")
}

// title names a peer for people.
func (e end) title() string {
	switch {
	case e.pod != nil:
		return e.pod.workload.String()
	case e.isPod():
		return "pods of " + e.namespace
	case e.name != "":
		return e.name
	case e.entity != "":
		return e.entity
	case e.prefix.IsValid():
		return e.block()
	}
	return e.addr.String()
}

// some is spell.FirstFew, but gives a last name instead of "and 1 more".
func some(names []string, most int) string {
	if len(names) == most+1 {
		most++
	}
	return spell.FirstFew(names, most)
}
