package history

import (
	"slices"
	"time"
)

// maxIntervals has room for losses in every hour of MaxDays.
const maxIntervals = 4096

// Watch appends an interval. Losses get intervals of about an hour at most, so that they do not count for later times.
func (n *Coverage) Watch(next Interval) {
	w := n.Watched

	// joins reports whether next continues the interval at i, and all after it.
	joins := func(i int) bool {
		last := len(w) - 1
		if i < 0 || !w[last].To.Equal(next.From) {
			return false
		}
		return i == last || (w[i].To.Equal(w[last].From) && w[last].Lost == 0)
	}

	for _, i := range []int{len(w) - 1, len(w) - 2} {
		if !joins(i) {
			continue
		}
		lossless := w[i].Lost+next.Lost == 0
		lossyHour := w[i].Lost > 0 && next.Lost > 0 && next.To.Sub(w[i].From) < time.Hour
		if lossless || lossyHour {
			next = Interval{From: w[i].From, To: next.To, Lost: w[i].Lost + next.Lost}
			w = w[:i]
			break
		}
	}

	n.Watched = append(w[max(0, len(w)-maxIntervals+1):], next)
}

// WatchedUntil returns a sorted copy of the intervals, cut off at a time.
func (n Coverage) WatchedUntil(end time.Time) (parts []Interval) {
	for _, w := range n.Watched {
		if w.To.After(end) {
			w.To = end
		}
		if !w.To.Before(w.From) {
			parts = append(parts, w)
		}
	}
	slices.SortStableFunc(parts, func(a, b Interval) int { return a.From.Compare(b.From) })
	return parts
}

// Forget removes what was watched before a time.
func (n *Coverage) Forget(before time.Time) {
	if len(n.Watched) > 0 && n.Watched[0].From.Before(before) {
		n.Preceded = nil
	}

	n.Watched = slices.DeleteFunc(n.Watched, func(w Interval) bool { return w.To.Before(before) })
	for i, w := range n.Watched {
		n.Watched[i].From = latest(w.From, before)
	}
}
