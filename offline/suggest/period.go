package suggest

import (
	"slices"
	"time"

	"github.com/weirnet/weir/pkg/history"
)

// divide returns the covered time, and the moment at which two thirds of it had passed.
func divide(record *history.Record) (covered time.Duration, split time.Time) {
	periods := coveredPeriods(record)
	for _, p := range periods {
		covered += p.To.Sub(p.From)
	}

	left := covered - covered/3
	for _, p := range periods {
		if left <= p.To.Sub(p.From) {
			return covered, p.From.Add(left)
		}
		left -= p.To.Sub(p.From)
	}
	return 0, record.Until
}

// coveredPeriods returns the times in which any node watched, in order and without overlaps.
// They begin with the node that knows least, because all its connections would otherwise look new.
func coveredPeriods(record *history.Record) (periods []history.Interval) {
	if len(record.Nodes) == 0 {
		return periodOfRows(record)
	}

	var watched []history.Interval
	for _, n := range record.Nodes {
		watched = append(watched, n.WatchedUntil(record.Until)...)
	}
	slices.SortFunc(watched, func(a, b history.Interval) int { return a.From.Compare(b.From) })

	reached := record.Summary("").From
	for _, w := range watched {
		if w.To.After(reached) {
			periods = append(periods, history.Interval{From: later(w.From, reached), To: w.To})
			reached = w.To
		}
	}
	return periods
}

// periodOfRows is for events and dumps, which do not say when their nodes watched.
func periodOfRows(record *history.Record) []history.Interval {
	var all history.Interval
	for _, r := range record.Rows() {
		if all.From.IsZero() || (!r.First.IsZero() && r.First.Before(all.From)) {
			all.From = r.First
		}
		all.To = later(all.To, r.Last)
	}

	all.From = later(all.From, record.Begin())
	if all.From.IsZero() || !all.To.After(all.From) {
		return nil
	}
	return []history.Interval{all}
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
