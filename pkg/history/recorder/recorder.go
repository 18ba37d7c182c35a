package recorder

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"strings"
	"sync"
	"time"

	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/history"
)

const (
	maxRows = 50_000

	tick         = time.Minute
	ticksPerScan = 10
	maxStep      = 5 * tick // a longer time between two ticks is a jump of the clock, or a frozen process
	patience     = 10 * time.Second

	codeUnsaved = "history-unsaved"
)

// Node is the rest of the agent.
type Node interface {
	// Sync returns when Observe has got the events that the kernel has now.
	Sync(context.Context) error
	// Connections reports a verdict for each local end of the connections that are open, and the calls of pods to themselves.
	Connections(report func(f *flow.Flow, open, direct bool)) error
	// SelectedKeys returns the keys of the labels by which policies select.
	SelectedKeys() map[string]bool
	// Coverage returns all but Watched, Preceded, Secret and Problem.
	Coverage() history.Coverage
	// Position stays the same while the kernel keeps its events and no agent reads them. It is empty if that
	// is not known, or if connections leave no event meanwhile.
	Position() string
}

// Recorder is safe for concurrent use.
type Recorder struct {
	// IsPod reports whether an address has the identity of a pod by now. It may be nil; set it before Run.
	IsPod func(netip.Addr) bool
	// IsAudited reports whether an endpoint lets denied calls pass. It may be nil; set it before Run.
	IsAudited func(endpoint uint16) bool
	// IsDepartedNode reports whether an address was a node's until lately. It may be nil; set it before Run.
	IsDepartedNode func(netip.Addr) bool
	// StartedPods returns a pod of each namespace that has run on the node. It is nil if pods cannot start without an agent.
	StartedPods func() []string

	node     Node
	days     int // 0: off
	warnings *health.Registry
	log      *slog.Logger
	now      func() time.Time
	position string // at the start
	inbox    inbox
	store    history.Store
	loaded   chan struct{}
	scanning sync.Mutex

	mu       sync.Mutex
	table    history.Table
	coverage history.Coverage // only Preceded, Secret, and Watched in the order of recording
	until    time.Time        // where the next interval begins
	lost     uint64           // since until
	unsaved  bool             // there is a new row that passed
	passed   uint64           // counts those rows
}

// New returns a recorder that keeps a number of days in a directory. Call it before the first event is read.
// With 0 days, it answers only with open connections.
func New(node Node, days int, dir string, warnings *health.Registry, log *slog.Logger) *Recorder {
	r := &Recorder{
		node:     node,
		days:     days,
		warnings: warnings,
		log:      log,
		position: node.Position(),
		store:    history.Store{Dir: dir},
		now:      func() time.Time { return time.Now().UTC() },
		loaded:   make(chan struct{}),
		table:    history.Table{Limit: maxRows, Bytes: history.MemoryShare()},
	}
	r.coverage.Secret = history.Secret(rand.Text())
	r.inbox.filled = make(chan struct{}, 1)
	r.inbox.denied = make(chan struct{}, 1)
	r.inbox.take()
	return r
}

// Observe takes a verdict, a request or a notice of lost ones. It never waits for the table or the disk.
func (r *Recorder) Observe(f *flow.Flow) {
	if r.days > 0 {
		r.inbox.put(f)
	}
}

// Denied has a value after a denial that the last call of Rows did not see. It is for one reader.
func (r *Recorder) Denied() <-chan struct{} { return r.inbox.denied }

// Loaded is closed once Rows no longer waits.
func (r *Recorder) Loaded() <-chan struct{} { return r.loaded }

// Secret returns that of the node's history. It does not change after Loaded.
func (r *Recorder) Secret() history.Secret { return r.coverage.Secret }

// Run records until ended is closed, which must follow the last event.
func (r *Recorder) Run(ended <-chan struct{}) {
	if r.days == 0 {
		close(r.loaded)
		return
	}

	r.load()
	var saving sync.WaitGroup
	saving.Go(func() { r.maintain(ended) })

	for {
		select {
		case <-r.inbox.filled:
			r.mu.Lock()
			r.drain()
			r.mu.Unlock()
		case <-ended:
			saving.Wait()
			r.save(true, r.node.Position())
			return
		}
	}
}

func (r *Recorder) maintain(ended <-chan struct{}) {
	for ticks := 0; ; ticks++ {
		due := ticks%ticksPerScan == 0
		if due {
			if _, err := r.scan(); err != nil {
				r.log.Warn("Cannot add the open connections to the history", "error", err)
			}
		}
		if ticks > 0 { // a start writes nothing
			r.save(due, "")
		}

		select {
		case <-time.After(tick):
		case <-ended:
			return
		}
	}
}

func (r *Recorder) load() {
	defer close(r.loaded)

	saved, err := r.store.Load(r.table.Read)
	if errors.Is(err, history.ErrNewer) {
		r.warnUnsaved(err)
	} else if err != nil {
		r.log.Warn("Cannot use a file of the history", "error", err)
	}

	r.until = r.now()
	if len(saved.Nodes) == 1 {
		r.coverage.Watched = saved.Nodes[0].Watched
		r.coverage.Preceded = saved.Nodes[0].Preceded
		r.coverage.Secret = cmp.Or(saved.Nodes[0].Secret, r.coverage.Secret)
	} else if r.StartedPods != nil {
		r.coverage.Preceded = r.StartedPods()
	}

	// If the kernel has kept the events since the last agent stopped, the time between has no gap.
	r.drain()
	if r.position != "" && saved.Position == r.position && !saved.Until.After(r.until) {
		r.coverage.Watch(history.Interval{From: saved.Until, To: r.until, Lost: r.lost})
		r.lost = 0
	}
}

// rowOf needs r.mu, like add, drain and advance.
func (r *Recorder) rowOf(f *flow.Flow, selected map[string]bool) (history.Row, bool) {
	event := flow.ToEvent(f)
	event.Time = event.Time.UTC() // without the monotonic clock, by which a later time may have an earlier day
	row, ok := history.RowOf(&event, func(key string) bool { return selected[key] })
	if ok && r.days > 0 {
		r.table.RestoreNames(&row)
	}
	if row.BySwitch() && r.IsAudited != nil && r.IsAudited(f.Endpoint) { // it would have passed anyway
		row.Outcome = history.Audited
	}
	if row.Outcome == history.Denied && row.To.IsOutside() && r.IsDepartedNode != nil && r.IsDepartedNode(row.Example.ToAddr) {
		row.To = row.To.AsDepartedNode()
	}
	return row, ok
}

func (r *Recorder) add(row history.Row) {
	if r.days > 0 && r.table.Add(row, r.now()) && row.Outcome != history.Denied {
		r.unsaved = true
		r.passed++
	}
}

// precedesAdoption reports whether a row takes a running pod for an outside host, because Weir had not adopted it yet.
func (r *Recorder) precedesAdoption(row *history.Row) bool {
	mistaken := func(e *history.End) bool { return e.Prefix.IsSingleIP() && r.IsPod(e.Prefix.Addr()) }
	return r.IsPod != nil && (mistaken(row.From) || mistaken(row.To))
}

func (r *Recorder) drain() {
	sightings, lost := r.inbox.take()
	r.lost += lost

	selected := r.node.SelectedKeys()
	for _, s := range sightings {
		if row, ok := r.rowOf(&s.flow, selected); ok && !r.precedesAdoption(&row) && !isDNSAnswer(&s.flow) && !r.isLateReply(&s.flow, &row) {
			row.First, row.Last = s.first.UTC(), s.last.UTC()
			r.add(row)
		}
	}
}

// advance brings the table and the coverage up to now.
func (r *Recorder) advance() {
	r.drain()
	now := r.now()
	if step := now.Sub(r.until); step < 0 || step > maxStep {
		r.until = now
	}
	r.coverage.Watch(history.Interval{From: r.until, To: now, Lost: r.lost + r.table.TakeDropped()})
	r.until = now
	r.lost = 0
}

// scan records the open connections, and returns their rows with the marks.
func (r *Recorder) scan() (*history.Table, error) {
	r.scanning.Lock()
	defer r.scanning.Unlock()

	r.mu.Lock()
	r.drain() // for the names of addresses
	r.mu.Unlock()

	marked := &history.Table{Limit: maxRows, Bytes: history.MemoryShare()}
	selected := r.node.SelectedKeys()
	err := r.node.Connections(func(f *flow.Flow, open, direct bool) {
		r.mu.Lock()
		defer r.mu.Unlock()
		if row, ok := r.rowOf(f, selected); ok {
			r.add(row)
			row.Open, row.OpenDirect = open, open && direct
			marked.Add(row, row.Last)
		}
	})

	if dropped := marked.TakeDropped(); dropped > 0 {
		err = errors.Join(err, fmt.Errorf("%d of their rows found no room", dropped))
	}
	return marked, err
}

// save writes the file if that is due, or if a new row has passed.
func (r *Recorder) save(due bool, position string) {
	record := r.recordToSave(due)
	if record == nil {
		return
	}

	record.Position = position
	err := r.store.Save(record)
	if err == nil {
		r.warnings.Clear(codeUnsaved, "")
		return
	}

	r.warnUnsaved(err)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.unsaved = true
}

func (r *Recorder) warnUnsaved(err error) {
	next := "make room in data-dir; the agent tries again each minute"
	if errors.Is(err, history.ErrNewer) {
		next = "upgrade the agent, or remove the file and restart it"
	}
	r.warnings.Set(health.Warning{
		Code: codeUnsaved,
		Text: "the history of connections is only in memory, so a restart loses its new rows: " + err.Error(),
		Next: next,
	})
}

func (r *Recorder) recordToSave(due bool) *history.Record {
	r.mu.Lock()
	defer r.mu.Unlock()

	r.advance()
	if !due && !r.unsaved {
		return nil
	}

	r.unsaved = false
	r.coverage.Forget(r.table.Expire(r.days, r.until))
	return r.snapshot()
}

// snapshot needs r.mu.
func (r *Recorder) snapshot() *history.Record {
	self := r.node.Coverage()
	self.Watched = append(self.Watched, r.coverage.Watched...)
	self.Preceded = r.coverage.Preceded
	self.Secret = r.coverage.Secret
	return &history.Record{Until: r.until, Nodes: []history.Coverage{self}, Set: r.table.Select(time.Time{}, "")}
}

// History returns the rows since a time that have an end in a namespace; empty: in any. With open, it first
// records the open connections, and marks their rows. The coverage says what went wrong. Nobody may change the rows.
func (r *Recorder) History(ctx context.Context, since time.Time, namespace string, open bool) *history.Record {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()

	record := &history.Record{Since: since, Until: r.now(), Nodes: []history.Coverage{r.node.Coverage()}}
	self := &record.Nodes[0]
	select {
	case <-r.loaded:
	case <-ctx.Done():
		self.Problem = "its agent is still starting; see weir status"
		return record
	}

	var problems []string
	if r.days == 0 {
		problems = append(problems, "it keeps no history; set history-days")
	} else if err := r.node.Sync(ctx); err != nil {
		problems = append(problems, "its newest events are missing: "+err.Error())
	}

	marked := &history.Table{}
	if open {
		var err error
		if marked, err = r.scan(); err != nil {
			problems = append(problems, "open connections are missing: "+err.Error())
		}
	}

	if r.days > 0 {
		r.mu.Lock()
		r.advance()
		record.Set = r.table.Select(since, namespace)
		record.Until = r.until
		self.Watched = r.coverage.WatchedUntil(r.until)
		self.Preceded = r.coverage.Preceded
		self.Secret = r.coverage.Secret
		r.mu.Unlock()
	}

	present := marked.Select(time.Time{}, namespace)
	for _, row := range present.Rows() {
		record.Add(*row)
	}
	self.Problem = strings.Join(problems, "; ")
	return record
}

// Rows returns all rows, which nobody may change. Run must have been started.
func (r *Recorder) Rows() []*history.Row {
	<-r.loaded
	r.mu.Lock()
	defer r.mu.Unlock()
	r.drain()
	return r.table.Rows()
}
