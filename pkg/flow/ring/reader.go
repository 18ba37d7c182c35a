package ring

import (
	"context"
	"math"
	"time"

	"github.com/weirnet/weir/pkg/flow"
)

const (
	// batch is the shortest time between two wake-ups of a reader. Waking a goroutine
	// costs more than filtering a hundred flows.
	batch = 10 * time.Millisecond
	// span is how many flows a reader copies at a time. It filters the copies, so that Put
	// never waits for a filter.
	span = 32
	// whole is the number of last flows that stands for the whole history.
	whole = math.MaxInt
	// maxSkip is the largest number of flows that an overtaken reader skips.
	maxSkip = 4096
)

// reader is the place of a Cursor in the ring.
type reader struct {
	ring   *Ring
	wanted func(*flow.Flow) bool
	next   uint64 // number of the next flow to read
	passed uint64 // number of events in all flows before it
	stop   uint64 // number of the first flow that it does not read
	copies [span]flow.Flow
	unread []flow.Flow // of copies; they come before next
	woken  time.Time   // when a flow last ended a wait
}

// newReader returns a reader of the wanted flows. It starts with the last ones of the
// history, as many as requested. If it follows, it continues with new ones.
func (r *Ring) newReader(last int, wanted func(*flow.Flow) bool, follow bool) *reader {
	r.mu.Lock()
	rd := &reader{ring: r, wanted: wanted, next: r.end, passed: r.told, stop: r.end}
	if last == whole {
		rd.next, rd.passed = r.oldest(), r.gone
	}
	r.mu.Unlock()
	if follow {
		rd.stop = math.MaxUint64
	}
	for f := &rd.copies[0]; last > 0 && rd.back(f); {
		if f.Type != flow.Lost && wanted(f) {
			last--
		}
	}
	return rd
}

// back moves the reader one flow back and copies that flow; false: it is at the oldest one.
func (rd *reader) back(to *flow.Flow) bool {
	r := rd.ring
	r.mu.Lock()
	defer r.mu.Unlock()
	if rd.next <= r.oldest() {
		return false
	}
	rd.next--
	*to = *r.at(rd.next)
	rd.passed -= events(to)
	return true
}

// done reports whether a reader that does not follow has read its last flow.
func (rd *reader) done() bool { return len(rd.unread) == 0 && rd.next >= rd.stop }

// look searches a few flows for a wanted one, which is valid until the next call. more says
// that there may be further ones.
func (rd *reader) look() (f *flow.Flow, more bool) {
	if len(rd.unread) == 0 {
		rd.fetch()
	}
	more = len(rd.unread) > 0
	for len(rd.unread) > 0 {
		if f, rd.unread = &rd.unread[0], rd.unread[1:]; rd.wanted(f) {
			return f, true
		}
	}
	return nil, more
}

// fetch copies the next flows, after a notice if the reader was overtaken.
func (rd *reader) fetch() {
	r := rd.ring
	r.mu.Lock()
	defer r.mu.Unlock()
	rd.unread = rd.copies[:0]
	if rd.next < r.oldest() {
		rd.unread = append(rd.unread, rd.catchUp())
	}
	for ; len(rd.unread) < span && rd.next < min(r.end, rd.stop); rd.next++ {
		at := r.at(rd.next)
		rd.unread = append(rd.unread, *at)
		rd.passed += events(at)
	}
}

// catchUp moves an overtaken reader to the oldest flow, and returns a flow of
// type Lost for the missed ones. A reader that follows skips some more flows, because it
// would otherwise be overtaken again at once. A reader of the history does not: it starts at
// the oldest flow, so that a single Put overtakes it. The ring's lock is held.
func (rd *reader) catchUp() flow.Flow {
	r, before := rd.ring, rd.passed
	rd.next, rd.passed = r.oldest(), r.gone
	for skip := min(r.size/4, maxSkip); skip > 0 && rd.stop == math.MaxUint64; skip-- {
		rd.passed += events(r.at(rd.next))
		rd.next++
	}
	return flow.Flow{Type: flow.Lost, Loss: flow.LossReader, Origin: r.origin, Time: r.at(rd.next).Time, Lost: rd.passed - before}
}

// wait returns when there may be a new flow, or when ctx ends.
func (rd *reader) wait(ctx context.Context) {
	if pause := batch - time.Since(rd.woken); pause > 0 {
		t := time.NewTimer(pause)
		defer t.Stop()
		select {
		case <-t.C:
		case <-ctx.Done():
		}
		return
	}
	news := rd.ring.after(rd.next)
	if news == nil {
		return
	}
	select {
	case <-news:
		rd.woken = time.Now()
	case <-ctx.Done():
	}
}
