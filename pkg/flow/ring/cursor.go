package ring

import (
	"context"
	"errors"
	"io"
	"math"
	"time"

	"github.com/weirnet/weir/pkg/flow"
)

const (
	// lossEvery is the shortest time between two notices of a cursor's own loss.
	lossEvery = time.Second
	// lateness is how long after Query.Until a cursor waits for earlier events.
	lateness = 500 * time.Millisecond
)

// Query selects flows. Without Last, First and Since it selects the whole history, or, with
// Follow, only new flows. Notices of lost events do not count for Last and First.
type Query struct {
	Wanted       func(*flow.Flow) bool // nil: all; it must not keep the flow
	Last         int                   // begin with this many of the newest flows that match
	First        int                   // begin with the oldest flow, and end after this many
	From         uint64                // with Follow: begin with the flow that has this Seq, or else the oldest one; it wins over the other beginnings
	Since, Until time.Time             // both inclusive; zero: no limit
	Follow       bool                  // go on with new flows

	overruled bool // also select the verdicts that allowed a packet which the other end dropped
}

// Cursor reads the flows of a query in order. It is for one goroutine, and need not be closed.
type Cursor struct {
	reader *reader
	left   int       // flows until Query.First is reached
	ends   time.Time // of following; zero: never
	loss   flow.Flow // not told yet, if loss.Lost > 0
	told   time.Time // of the last loss
}

// Open returns a cursor. With Follow, it misses no flow that is put after the call.
func (r *Ring) Open(q Query) *Cursor {
	c := &Cursor{left: math.MaxInt}
	last := q.Last
	if q.First > 0 {
		c.left, last = q.First, whole
	} else if last <= 0 && (!q.Follow || !q.Since.IsZero()) {
		last = whole
	}
	if q.From > 0 {
		last = 0
	}
	c.reader = r.newReader(last, q.match(time.Now()), q.Follow)
	for more := q.From > 0; more && c.reader.next >= q.From; {
		more = c.reader.back(&c.reader.copies[0])
	}
	if q.Follow && !q.Until.IsZero() {
		c.ends = q.Until.Add(lateness)
	}
	return c
}

// Follow calls flush once no later flow can be missed, then emit for every wanted flow, and
// flush again whenever it has caught up. When ctx ends, it still emits the flows so far. It
// returns only the errors of the two functions. Unlike Open, it includes overruled verdicts.
func (r *Ring) Follow(ctx context.Context, wanted func(*flow.Flow) bool, flush func() error, emit func(flow.Flow) error) error {
	c := r.Open(Query{Wanted: wanted, Follow: true, overruled: true})
	if err := flush(); err != nil {
		return err
	}
	each := func(f *flow.Flow) error { return emit(*f) }
	if err := c.Each(ctx, each, flush); !errors.Is(err, ctx.Err()) {
		return err
	}
	c.Stop()
	return c.Each(context.Background(), each, flush)
}

// Stop makes a cursor that follows end with the flows that the ring has now. It returns the
// Seq of the next flow.
func (c *Cursor) Stop() uint64 {
	c.ends, c.reader.stop = time.Time{}, c.reader.ring.Status().Seen
	return c.reader.stop + 1
}

// match joins the conditions of a query.
func (q Query) match(now time.Time) func(*flow.Flow) bool {
	timed := !q.Since.IsZero() || !q.Until.IsZero()
	return func(f *flow.Flow) bool {
		if f.Type == flow.Verdict && f.Flags.Has(flow.Overruled) && !q.overruled {
			return false
		}
		if timed && f.Loss != flow.LossReader {
			if t := byClockOf(now, f.Time); t.Before(q.Since) || !q.Until.IsZero() && t.After(q.Until) {
				return false
			}
		}
		return q.Wanted == nil || q.Wanted(f)
	}
}

// byClockOf corrects t for the steps that the wall clock has made between t and now, so
// that "since a minute ago" keeps its meaning.
func byClockOf(now, t time.Time) time.Time {
	wall := t.Round(0)
	if step := now.Round(0).Sub(wall) - now.Sub(t); step.Abs() > time.Second {
		return wall.Add(step)
	}
	return wall
}

// Next returns the next flow. The error is io.EOF after the last one, or that of ctx. A
// cursor that falls behind gets at most one notice a second with the number of missed
// events, and one at its end.
func (c *Cursor) Next(ctx context.Context) (flow.Flow, error) { return c.next(ctx, nil) }

// Each calls emit with every flow, which emit must not keep. It calls flush, which may be
// nil, before it waits and after the last flow. It returns their error or that of ctx.
func (c *Cursor) Each(ctx context.Context, emit func(*flow.Flow) error, flush func() error) (err error) {
	var f flow.Flow
	for {
		if f, err = c.next(ctx, flush); err != nil {
			break
		}
		if err := emit(&f); err != nil {
			return err
		}
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

func (c *Cursor) next(ctx context.Context, flush func() error) (flow.Flow, error) {
	for {
		if err := ctx.Err(); err != nil {
			return flow.Flow{}, err
		}
		done := c.left == 0 || c.reader.done()
		if c.loss.Lost > 0 && (done || time.Since(c.told) >= lossEvery) {
			notice := c.loss
			c.loss.Lost, c.told = 0, time.Now()
			return notice, nil
		}
		if !done {
			if f, more := c.look(); f != nil {
				return *f, nil
			} else if more || c.reader.done() {
				continue
			}
		}
		if flush != nil {
			if err := flush(); err != nil {
				return flow.Flow{}, err
			}
		}
		if done {
			return flow.Flow{}, io.EOF
		}
		c.wait(ctx)
	}
}

// look is reader.look, but counts the flows and collects the reader's own losses.
func (c *Cursor) look() (f *flow.Flow, more bool) {
	if !c.ends.IsZero() && !time.Now().Before(c.ends) {
		c.Stop()
	}
	switch f, more = c.reader.look(); {
	case f == nil:
	case f.Loss == flow.LossReader:
		f.Lost += c.loss.Lost
		c.loss, f = *f, nil
	case f.Type != flow.Lost:
		c.left--
	}
	return f, more
}

// wait returns when there may be a new flow, or when a notice or the end is due.
func (c *Cursor) wait(ctx context.Context) {
	due := c.ends
	if c.loss.Lost > 0 {
		due = c.told.Add(lossEvery)
	}
	if !due.IsZero() {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, due)
		defer cancel()
	}
	c.reader.wait(ctx)
}
