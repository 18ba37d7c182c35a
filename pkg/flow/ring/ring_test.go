package ring

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	"github.com/weirnet/weir/pkg/flow"
)

func numbered(n int) flow.Flow { return flow.Flow{Type: flow.Drop, Length: uint32(n)} }

func all(*flow.Flow) bool { return true }

// following returns a reader of the last wanted flows and of all new ones.
func following(r *Ring, last int, wanted func(*flow.Flow) bool) *reader {
	return r.newReader(last, wanted, true)
}

// next waits for a reader's next flow. Unlike a Cursor, it gets each notice of a loss at once.
func next(rd *reader) flow.Flow {
	for {
		if f, more := rd.look(); f != nil {
			return *f
		} else if !more {
			rd.wait(context.Background())
		}
	}
}

func TestEveryReaderGetsEveryFlow(t *testing.T) {
	r := New(&flow.Origin{}, 10)
	r.Put(numbered(1)) // nobody reads
	one, other := following(r, 0, all), following(r, 0, all)
	r.Put(numbered(2))
	r.Put(flow.Flow{Type: flow.Verdict, Length: 3})
	for _, rd := range []*reader{one, other} {
		if a, b := next(rd), next(rd); a.Length != 2 || b.Length != 3 {
			t.Errorf("got %+v, %+v", a, b)
		}
	}
}

func TestFollowEmitsTheFlowsFromBeforeItsEnd(t *testing.T) {
	r, got := New(&flow.Origin{}, 10), 0
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	subscribed := sync.OnceValue(func() error { r.Put(numbered(1)); r.Put(numbered(2)); cancel(); return nil })
	if err := r.Follow(ctx, all, subscribed, func(flow.Flow) error { got++; return nil }); err != nil || got != 2 {
		t.Errorf("got %d flows, %v", got, err)
	}
}

func TestLossIsToldWhereFlowsAreMissing(t *testing.T) {
	r := New(&flow.Origin{}, 3)
	rd := following(r, 0, all)
	read := func(want ...flow.Flow) {
		t.Helper()
		for _, w := range want {
			if f := next(rd); f.Type != w.Type || f.Lost != w.Lost || f.Length != w.Length {
				t.Errorf("got %+v, want %+v", f, w)
			}
		}
	}
	for i := range 10 {
		r.Put(numbered(i))
	}
	read(flow.Flow{Type: flow.Lost, Lost: 7}, numbered(7), numbered(8), numbered(9))
	for i := range 4 { // the first is lost
		r.Put(numbered(20 + i))
	}
	read(flow.Flow{Type: flow.Lost, Lost: 1}, numbered(21))
	r.Put(numbered(30)) // in the place of one that was read
	read(numbered(22), numbered(23), numbered(30))
	r.Put(flow.Flow{Type: flow.Lost, Lost: 5}) // a notice that is lost adds to the count
	for i := range 3 {
		r.Put(numbered(40 + i))
	}
	read(flow.Flow{Type: flow.Lost, Lost: 5}, numbered(40))
}

func TestWhatIsReadAndWhatIsToldAsLostMakeTheWhole(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		r := New(&flow.Origin{}, rapid.IntRange(0, 300).Draw(t, "size"))
		rd := following(r, 0, all)
		position := 0 // the number of the next event, counted by the reader
		read := func() {
			f := next(rd)
			if f.Type == flow.Lost {
				position += int(f.Lost)
				return
			}
			if int(f.Length) != position {
				t.Fatalf("flow %d came at position %d", f.Length, position)
			}
			position++
		}
		sent := 0
		put := func() {
			if n := rapid.IntRange(1, 20).Draw(t, "events"); n > 18 {
				r.Put(flow.Flow{Type: flow.Lost, Lost: uint64(n)})
				sent += n
				return
			}
			r.Put(numbered(sent))
			sent++
		}
		for range rapid.IntRange(0, 60).Draw(t, "steps") {
			if rapid.Bool().Draw(t, "put") || position == sent {
				for range rapid.IntRange(1, 10).Draw(t, "burst") {
					put()
				}
			} else {
				read()
			}
		}
		for position < sent {
			read()
		}
		if position != sent {
			t.Fatalf("%d events were told of, %d were sent", position, sent)
		}
	})
}

func TestAStuckReaderDelaysNobody(t *testing.T) {
	r := New(&flow.Origin{}, 64)
	stuck, reader := following(r, 0, all), following(r, 0, all)
	const n, writers = 2000, 4
	var wg sync.WaitGroup
	for range writers {
		wg.Go(func() {
			for i := range n {
				r.Put(numbered(i))
			}
		})
	}
	wg.Go(func() {
		for range 200 {
			following(r, 4, all)
		}
	})
	for seen := uint64(0); seen < n*writers; {
		f := next(reader)
		seen += max(1, f.Lost)
	}
	wg.Wait()
	const left = 64 - 64/4
	if f := next(stuck); f.Type != flow.Lost || f.Lost != n*writers-left {
		t.Errorf("the stuck reader is told of %+v", f)
	}
	for range left {
		if f := next(stuck); f.Type != flow.Drop {
			t.Errorf("after the notice comes %+v", f)
		}
	}
}

func TestALateReaderGetsTheLastFlowsThatItWants(t *testing.T) {
	r := New(&flow.Origin{}, 300)
	for i := range 1000 {
		r.Put(numbered(i))
	}
	even := func(f *flow.Flow) bool { return f.Length%2 == 0 }
	rd := following(r, 3, even)
	r.Put(numbered(1000))
	for _, want := range []uint32{994, 996, 998, 1000} {
		if f := next(rd); f.Length != want {
			t.Errorf("got %d, want %d", f.Length, want)
		}
	}
	if f := next(following(r, 500, even)); f.Length != 702 {
		t.Errorf("the oldest that is there is %d", f.Length)
	}
}

func TestAReaderWaitsForTheNextFlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := New(&flow.Origin{}, 10)
		got := make(chan uint32)
		ctx, cancel := context.WithCancel(t.Context())
		ready, done := make(chan struct{}), make(chan error)
		go func() {
			done <- r.Follow(ctx, all, sync.OnceValue(func() error { close(ready); return nil }), func(f flow.Flow) error { got <- f.Length; return nil })
		}()
		<-ready
		for i := range 5 {
			synctest.Wait()
			r.Put(numbered(i))
			if n := <-got; n != uint32(i) {
				t.Errorf("got %d, want %d", n, i)
			}
		}
		synctest.Wait()
		cancel()
		if err := <-done; err != nil {
			t.Errorf("the end of the context is no failure: %v", err)
		}
		broken := errors.New("broken")
		if err := r.Follow(t.Context(), all, func() error { return broken }, nil); err != broken {
			t.Errorf("subscribed failed, but %v", err)
		}
		r.Put(numbered(6))
		go func() { time.Sleep(time.Second); r.Put(numbered(7)) }()
		if err := r.Follow(t.Context(), all, func() error { return nil }, func(flow.Flow) error { return broken }); err != broken {
			t.Errorf("emit failed, but %v", err)
		}
	})
}

func TestMemoryIsTakenAsFlowsCome(t *testing.T) {
	r := New(&flow.Origin{}, 16384)
	r.Put(numbered(1))
	taken := 0
	for _, c := range r.chunks {
		if c != nil {
			taken++
		}
	}
	if taken != 1 {
		t.Errorf("%d chunks for one flow", taken)
	}
}

// unwanted is a reader of a ring who wants nothing of what comes, by a condition of
// each kind.
func unwanted(r *Ring) *reader {
	none, _ := flow.CompileFilters([]flow.Filter{{"port": {"81"}, "endpoint": {"7"}, "type": {"drop"}}}, nil)
	return following(r, 0, none)
}

func other() flow.Flow {
	end := &flow.End{Identity: 1001, Pod: "shop/web"}
	return flow.Flow{Type: flow.Drop, Endpoint: 7, Source: flow.Peer{End: end, Port: 4000}, Destination: flow.Peer{End: end, Port: 80}}
}

func TestAFlowThatNobodyWantsAllocatesNothing(t *testing.T) {
	r, f := New(&flow.Origin{}, 1024), other()
	rd := unwanted(r)
	for range 1024 {
		r.Put(f)
	}
	n := testing.AllocsPerRun(100, func() {
		r.Put(f)
		for more := true; more; {
			_, more = rd.look()
		}
	})
	if n != 0 {
		t.Errorf("%v allocations", n)
	}
}

// BenchmarkAFlowThatNobodyWants is the price of one flow for one reader.
func BenchmarkAFlowThatNobodyWants(b *testing.B) {
	r := New(&flow.Origin{}, 16384)
	for range 16384 {
		r.Put(other())
	}
	rd := unwanted(r)
	b.ReportAllocs()
	b.ResetTimer()
	for i := 0; i < b.N; i += 16384 {
		rd.next, rd.passed = r.oldest(), r.gone
		for more := true; more; {
			_, more = rd.look()
		}
	}
}

func BenchmarkPut(b *testing.B) {
	r, f := New(&flow.Origin{}, 16384), other()
	b.ReportAllocs()
	for b.Loop() {
		r.Put(f)
	}
}
