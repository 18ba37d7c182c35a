package ui

import "github.com/weirnet/weir/pkg/history"

// hasOnlyBriefGaps reports whether the record lacks nothing but pauses of seconds, which need no warning.
func (s *snapshot) hasOnlyBriefGaps(namespace string) bool {
	bridged := history.Record{Since: s.Since, Until: s.Until, Notes: s.Notes}
	for _, n := range s.Nodes {
		bridged.Nodes = append(bridged.Nodes, withoutBriefGaps(n))
	}

	summary := bridged.Summary(namespace)
	return len(summary.Gaps) == 0 && len(summary.Notes) == 0
}

// withoutBriefGaps returns the coverage as if the node had also watched during its brief gaps.
func withoutBriefGaps(n history.Coverage) history.Coverage {
	watched := make([]history.Interval, len(n.Watched))
	for i, w := range n.Watched {
		if i > 0 && w.From.Sub(watched[i-1].To) < history.BriefGap {
			w.From = watched[i-1].To
		}
		watched[i] = w
	}
	n.Watched = watched

	if len(watched) > 0 && watched[0].From.Sub(n.Joined) < history.BriefGap {
		n.Preceded = nil
	}
	return n
}
