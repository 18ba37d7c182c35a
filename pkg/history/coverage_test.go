package history

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func minute(n int) time.Time { return noon.Add(time.Duration(n) * time.Minute) }

func span(from, to int, lost uint64) Interval { return Interval{minute(from), minute(to), lost} }

func TestTheSummaryGoesByTheNodeThatKnowsLeast(t *testing.T) {
	whole := []Interval{span(0, 100, 0)}
	for name, c := range map[string]struct {
		node Coverage
		from int
		gap  string
	}{
		"complete":               {Coverage{Watched: whole}, 10, ""},
		"a late agent":           {Coverage{Watched: []Interval{span(50, 100, 0)}}, 50, "node b has watched only since"},
		"a new node":             {Coverage{Joined: minute(49), Watched: []Interval{span(50, 100, 0)}}, 10, ""},
		"a pod before the agent": {Coverage{Joined: minute(49), Watched: []Interval{span(50, 100, 0)}, Preceded: []string{"other/a", "shop/b"}}, 10, "such as shop/b"},
		"such a pod long ago":    {Coverage{Joined: minute(0), Watched: whole, Preceded: []string{"shop/b"}}, 10, ""},
		"a node that left":       {Coverage{Gone: true, Watched: []Interval{span(0, 50, 0)}}, 10, ""},
		"a pause":                {Coverage{Watched: []Interval{span(0, 5, 0), span(12, 100, 0)}}, 10, "did not record for 2m0s"},
		"earlier trouble":        {Coverage{Watched: []Interval{span(0, 5, 7), span(8, 100, 0)}}, 10, ""},
		"a clock set back":       {Coverage{Watched: []Interval{span(0, 60, 0), span(20, 30, 0), span(60, 100, 0)}}, 10, ""},
		"losses":                 {Coverage{Watched: []Interval{span(0, 100, 7)}}, 10, "lost 7 events"},
		"a node that is down":    {Coverage{Problem: "down"}, 10, "node b: down"},
		"quiet pods":             {Coverage{Watched: whole, Unseen: []string{"other/a", "shop/b"}}, 10, "1 pod whose connections it does not see, such as shop/b"},
	} {
		t.Run(name, func(t *testing.T) {
			c.node.Node = "b"
			s := (&Record{Since: minute(10), Until: minute(100), Nodes: []Coverage{{Node: "a", Watched: whole}, c.node}}).Summary("shop")
			require.Equal(t, minute(c.from), s.From)
			require.Len(t, s.Gaps, min(1, len(c.gap)))
			require.Contains(t, s.Lines()[len(s.Gaps)], c.gap)
		})
	}
}

func TestLossesCountOnlyForTheirHour(t *testing.T) {
	var n Coverage
	for i := range 200 {
		n.Watch(span(i, i+1, map[int]uint64{10: 1, 20: 2, 100: 4}[i]))
	}
	n.Watch(span(210, 220, 0))
	n.Forget(minute(5))
	require.Equal(t, []Interval{span(5, 10, 0), span(10, 21, 3), span(21, 100, 0), span(100, 101, 4), span(101, 200, 0), span(210, 220, 0)}, n.Watched)
}

func TestATimeAfterTheRecordIsAGap(t *testing.T) {
	s := (&Record{Since: minute(200), Until: minute(100), Nodes: []Coverage{{Node: "a", Watched: []Interval{span(0, 100, 0)}}}}).Summary("")
	require.Regexp(t, "after the end of the record", s.Gaps)
	require.Equal(t, s.Until, s.From)
}
