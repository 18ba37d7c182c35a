package export

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"reflect"
	"sync/atomic"
	"time"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/flow/ring"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/util/wait"
)

const (
	reread    = 2 * time.Second // the settings
	batchSize = 64 << 10        // bytes from which lines are written without waiting for a pause
	code      = "flow-export"   // of warnings
)

// Exporter runs the exports of a settings file.
type Exporter struct {
	Settings string // path of the file; empty: nothing is exported
	Flows    *ring.Ring
	Warnings *health.Registry

	written, lost atomic.Uint64
}

// Counts returns the number of lines that all exports have written, and of events that they
// have lost, because a write failed or they were too slow.
func (e *Exporter) Counts() (written, lost uint64) { return e.written.Load(), e.lost.Load() }

// running is an export with its goroutine.
type running struct {
	entry entry
	// stop returns when the flows so far are written, with the Seq of the next one.
	stop func() uint64
}

// Run follows the settings until ctx ends, and then writes the remaining flows.
func (e *Exporter) Run(ctx context.Context) {
	if e.Settings == "" {
		return
	}
	exports := map[string]running{}
	defer e.apply(exports, nil, 0)
	for from := uint64(1); ; from = 0 { // the first exports begin with the agent's first flow
		if targets, err := readSettings(e.Settings); err != nil {
			e.Warnings.Set(health.Warning{Code: code, Text: "the exports of flows stay as they were: " + err.Error(), Next: "correct the file of the setting flow-export"})
		} else {
			e.apply(exports, targets, from)
			e.Warnings.Clear(code, "")
		}
		if !wait.Sleep(ctx, reread) {
			return
		}
	}
}

// apply stops, restarts and starts exports. A changed one goes on where it stopped.
func (e *Exporter) apply(exports map[string]running, targets map[string]*target, from uint64) {
	for path, old := range exports {
		if targets[path] == nil {
			old.stop()
			delete(exports, path)
		}
	}
	for path, t := range targets {
		if old, runs := exports[path]; !runs {
			exports[path] = e.start(t, from)
		} else if !reflect.DeepEqual(old.entry, t.entry) {
			exports[path] = e.start(t, old.stop())
		}
	}
}

func (e *Exporter) start(t *target, from uint64) running {
	cursor := e.Flows.Open(ring.Query{Wanted: t.wanted, From: from, Until: t.entry.End, Follow: true})
	ctx, cancel := context.WithCancel(context.Background())
	next := make(chan uint64, 1)
	go func() {
		defer close(next) // after its end an export goes on with new flows
		defer e.Warnings.Clear(code, t.file.path)
		w := &writer{exporter: e, target: t}
		if cursor.Each(ctx, w.add, w.flush) != nil { // only ctx can fail
			seq := cursor.Stop()
			_ = cursor.Each(context.Background(), w.add, w.flush)
			next <- seq
		}
	}()
	return running{t.entry, func() uint64 {
		cancel()
		seq := <-next
		<-next
		return seq
	}}
}

// writer collects the lines of one export. Its methods count failures and return no error.
type writer struct {
	exporter *Exporter
	*target
	batch   bytes.Buffer
	lines   uint64 // in batch
	events  uint64 // in batch; a notice counts with its number
	missing uint64 // events since the last write that succeeded
}

func (w *writer) add(f *flow.Flow) error {
	if w.lines == 0 && w.missing > 0 {
		w.encode(gen.Event{Time: f.Time, Type: gen.EventLost, Lost: w.missing, LostAt: "disk", Node: f.Origin.String()})
	}
	if f.Loss == flow.LossReader {
		w.exporter.lost.Add(f.Lost)
	}
	w.encode(flow.ToEvent(f))
	w.lines++
	w.events += max(1, f.Lost)
	if w.batch.Len() < batchSize {
		return nil
	}
	return w.flush()
}

func (w *writer) encode(e gen.Event) {
	enc := json.NewEncoder(&w.batch)
	enc.SetEscapeHTML(false)
	_ = enc.Encode(w.mask.Apply(e)) // all types of an event have a JSON form
}

func (w *writer) flush() error {
	if w.lines == 0 {
		return nil
	}
	if err := w.file.write(w.batch.Bytes()); err != nil {
		w.missing += w.events
		w.exporter.Warnings.Set(health.Warning{
			Code: code, Subject: w.file.path, Text: fmt.Sprintf("%d flows were not exported: %v", w.missing, err),
			Next: "free space on that disk, or change the export in " + w.exporter.Settings,
		})
		w.exporter.lost.Add(w.lines)
	} else {
		w.missing = 0
		w.exporter.Warnings.Clear(code, w.file.path)
		w.exporter.written.Add(w.lines)
	}
	w.batch.Reset()
	w.lines, w.events = 0, 0
	return nil
}
