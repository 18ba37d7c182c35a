package ring

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"
	"unsafe"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/flow"
)

func putAt(r *Ring, t time.Time) { r.Put(flow.Flow{Type: flow.Drop, Time: t}) }

func seqs(t *testing.T, c *Cursor) (out []uint64) {
	require.NoError(t, c.Each(t.Context(), func(f *flow.Flow) error { out = append(out, f.Seq); return nil }, nil))
	return out
}

func TestQueries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		even := func(f *flow.Flow) bool { return f.Seq%2 == 0 }
		for name, c := range map[string]struct {
			q            Query
			since, until time.Duration // in seconds; flow n comes at second n, and the query after flow 6
			want         []uint64
		}{
			"all":          {want: []uint64{1, 2, 3, 4, 5, 6}},
			"last":         {q: Query{Last: 2, Wanted: even}, want: []uint64{4, 6}},
			"first":        {q: Query{First: 2, Wanted: even}, want: []uint64{2, 4}},
			"between":      {since: 2, until: 3, want: []uint64{2, 3}},
			"last until":   {q: Query{Last: 2}, until: 3, want: []uint64{2, 3}},
			"follow":       {q: Query{Follow: true}, until: 8, want: []uint64{7, 8}},
			"follow last":  {q: Query{Follow: true, Last: 1}, until: 99, want: []uint64{6, 7, 8, 9}},
			"follow first": {q: Query{Follow: true, First: 3}, since: 5, want: []uint64{5, 6, 7}},
			"follow from":  {q: Query{Follow: true, From: 5}, until: 7, want: []uint64{5, 6, 7}},
		} {
			r := New(&flow.Origin{}, 16)
			if c.since > 0 {
				c.q.Since = time.Now().Add(c.since * time.Second)
			}
			if c.until > 0 {
				c.q.Until = time.Now().Add(c.until * time.Second)
			}
			var wg sync.WaitGroup
			wg.Go(func() {
				for range 9 {
					time.Sleep(time.Second)
					putAt(r, time.Now())
				}
			})
			time.Sleep(6500 * time.Millisecond)
			require.Equal(t, c.want, seqs(t, r.Open(c.q)), name)
			wg.Wait()
		}
	})
}

func TestAReaderOfAFullHistoryLosesOnlyOverwrittenFlows(t *testing.T) {
	r := New(&flow.Origin{}, 8)
	for range 8 {
		putAt(r, time.Now())
	}
	c := r.Open(Query{})
	putAt(r, time.Now())
	const notice = 0
	require.Equal(t, []uint64{notice, 2, 3, 4, 5, 6, 7, 8}, seqs(t, c))
}

// overload sends events at a rate for some seconds to a quick reader, which must lose none, and
// to one that calls pause after each flow. It returns the number of the latter's notices.
func overload(t *testing.T, rate, seconds int, pause func()) (notices int) {
	r, until := New(&flow.Origin{}, 4096), time.Now().Add(time.Duration(seconds)*time.Second)
	quick, slow := r.Open(Query{Follow: true, Until: until}), r.Open(Query{Follow: true, Until: until})
	var wg sync.WaitGroup
	var got, told uint64
	wg.Go(func() { _ = quick.Each(t.Context(), func(*flow.Flow) error { got++; return nil }, nil) })
	wg.Go(func() {
		_ = slow.Each(t.Context(), func(f *flow.Flow) error {
			if told += events(f); f.Type == flow.Lost {
				notices++
			}
			if time.Now().Before(until) {
				pause()
			}
			return nil
		}, nil)
	})
	for now := time.Now(); now.Before(until); now = time.Now() {
		for range rate / 100 {
			putAt(r, now)
		}
		time.Sleep(10 * time.Millisecond)
	}
	wg.Wait()
	sent := uint64(rate * seconds)
	require.Equal(t, []uint64{sent, sent, sent}, []uint64{got, told, r.Status().Seen})
	return notices
}

func TestTrap1AReaderThatStopsForAMinuteGetsOneExactNotice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { require.Equal(t, 1, overload(t, 10_000, 60, func() { time.Sleep(time.Minute) })) })
}

// cilium/cilium#34981: notices of loss must not crowd out the flows.
func TestTrap6OverloadGivesOneNoticeASecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		require.InDelta(t, 10, overload(t, 100_000, 10, func() { time.Sleep(time.Millisecond) }), 1)
	})
}

func TestASlowFilterDoesNotBlockPut(t *testing.T) {
	r := New(&flow.Origin{}, 16)
	putAt(r, time.Now())
	require.Equal(t, []uint64{1}, seqs(t, r.Open(Query{Last: 1, Wanted: func(*flow.Flow) bool { putAt(r, time.Now()); return true }})))
}

// stepped returns t as a wall clock that was wrong by step would have given it. Package time has
// no other way to make one.
func stepped(t time.Time, step time.Duration) time.Time {
	t = t.Add(step)
	(*struct{ wall, monotonic int64 })(unsafe.Pointer(&t)).monotonic -= int64(step)
	return t
}

func TestTrap3SinceSurvivesAStepOfTheWallClock(t *testing.T) {
	r, now := New(&flow.Origin{}, 16), time.Now()
	require.True(t, stepped(now, time.Hour).Equal(now))
	for _, age := range []time.Duration{30 * time.Minute, time.Minute} {
		putAt(r, stepped(now.Add(-age), time.Hour))
		putAt(r, stepped(now.Add(-age), -time.Hour))
	}
	require.Equal(t, []uint64{3, 4}, seqs(t, r.Open(Query{Since: now.Round(0).Add(-10 * time.Minute), Until: now.Round(0)})))
}
