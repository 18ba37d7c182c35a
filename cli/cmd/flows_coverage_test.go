package cmd

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/weirnet/weir/pkg/history"
)

func TestShortGapsShareOneClause(t *testing.T) {
	paused := func(node string, pauses ...time.Duration) history.Coverage {
		n := history.Coverage{Node: node}
		from := recordedAt.Add(-24 * time.Hour)
		for _, pause := range pauses {
			n.Watched = append(n.Watched, history.Interval{From: from, To: from.Add(time.Hour)})
			from = from.Add(time.Hour + pause)
		}
		n.Watched = append(n.Watched, history.Interval{From: from, To: recordedAt})
		return n
	}
	record := recordOf(callsOfShop())
	record.Nodes = []history.Coverage{paused("n1", 40*time.Second, 30*time.Second), paused("n2", 17*time.Second), paused("n3", time.Second, 5*time.Minute)}

	s := newAdviceScene(t)
	s.record = savedRecord(t, record)
	for _, output := range []string{
		s.suggest(),
		s.weir("policy", "unused", "policies", "--replay", s.record),
		s.weir("policy", "diff", "policies", "policies", "--replay", s.record),
	} {
		assert.Contains(t, output, "is missing, as are short gaps (up to 1m10s per node)\n")
		assert.Contains(t, output, "gap: node n3 did not record for 5m1s")
		assert.NotRegexp(t, "node n[12] did not", output)
	}

	_, answer, _ := runWeir(t, "policy", "unused", "policies", "--replay", s.record, "-o", "json")
	assert.Contains(t, answer, "node n2 did not record for 17s")

	record.Since = time.Time{}
	record.Nodes = record.Nodes[:2]
	policySays(t, "unused policies --require-coverage --replay "+savedRecord(t, record), exitFailed, "2 gaps")
}
