package ui

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/weirnet/weir/pkg/history"
)

func TestGapsOfSecondsNeedNoWarning(t *testing.T) {
	paused := func(pauses ...time.Duration) history.Coverage {
		n := history.Coverage{Watched: []history.Interval{{From: noon, To: noon.Add(time.Minute)}}}
		for i, pause := range pauses {
			from := n.Watched[i].To.Add(pause)
			n.Watched = append(n.Watched, history.Interval{From: from, To: from.Add(time.Minute)})
		}
		return n
	}
	joined := func(before time.Duration) history.Coverage {
		n := paused()
		n.Joined = noon.Add(-before)
		n.Preceded = []string{"shop/web-1"}
		return n
	}
	lossy := paused(time.Second)
	lossy.Watched[1].Lost = 1

	for name, c := range map[string]struct {
		node    history.Coverage
		isBrief bool
	}{
		"three restarts":               {paused(30*time.Second, 30*time.Second, 30*time.Second), true},
		"a pause of minutes":           {paused(time.Second, 2*time.Minute), false},
		"an agent just after its node": {joined(18 * time.Second), true},
		"an agent minutes late":        {joined(3 * time.Minute), false},
		"a lost event":                 {lossy, false},
	} {
		s := snapshotOf()
		s.Nodes = []history.Coverage{c.node}
		assert.Equal(t, c.isBrief, s.hasOnlyBriefGaps(""), name)
		assert.NotEmpty(t, s.Summary("").Gaps, "%s: the record keeps its gap", name)
	}
}
