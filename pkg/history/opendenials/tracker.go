package opendenials

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/util/wait"
	"github.com/weirnet/weir/pkg/workload"
)

const (
	reviewEvery = 10 * time.Second
	// settleTime lets a change of policies reach the kernel, and the first denials of a pod come together.
	settleTime = 2 * time.Second
	// quietTime must pass without a denial before a success closes it for a second time.
	quietTime = 30 * time.Second

	// The time for judging in one review.
	routineBudget = 200 * time.Millisecond
	answerBudget  = 2 * time.Second
)

// Recorder has the history of the node.
type Recorder interface {
	Rows() []*history.Row
	Denied() <-chan struct{}
}

// Verdict is the result of judging a row again.
type Verdict struct {
	Review history.Review
	// OtherEndsRule is set if the row's end lets the call pass, and the review is that of the other end.
	OtherEndsRule string
	// The pods of the ends, or replicas of them; nil: there is no such object.
	ClientPod, ServerPod *workload.Pod
	// Searched has the result of Row.SearchedNames.
	Searched []string
}

// JudgeFunc judges a denied row.
type JudgeFunc func(*history.Row, Evidence) Verdict

// Denial is an open one.
type Denial struct {
	*history.Row
	ClientPod, ServerPod *workload.Pod // as in Verdict; also nil until the row is judged
}

type datedVerdict struct {
	Verdict
	judged  time.Time
	attempt time.Time // the last one of the row at that time
	memory  memory
	named   *history.Row // the row with the names that other rows have for its pods
}

// Tracker is safe for concurrent use.
type Tracker struct {
	// These may be nil. Set them before Run.
	Predict    PredictFunc
	MayPredict func() bool // false spares the work of Predict; call PoliciesChanged when it changes
	Unheard    UnheardFunc

	recorder Recorder
	judge    JudgeFunc
	started  time.Time

	inherited  atomic.Pointer[[]*history.Row]
	hasNewRows chan struct{} // signals a change of inherited

	changed   chan struct{}
	changedAt atomic.Int64             // of the policies, in Unix nanoseconds
	open      atomic.Pointer[[]Denial] // one for each connection, the newest first

	mu          sync.Mutex // held during a review
	verdicts    map[history.Key]datedVerdict
	predictions map[history.Key]prediction // by the rows of the egress
}

// New returns a tracker that knows no denial until it runs.
func New(recorder Recorder, judge JudgeFunc) *Tracker {
	t := &Tracker{
		recorder:   recorder,
		judge:      judge,
		started:    time.Now(),
		hasNewRows: make(chan struct{}, 1),
		changed:    make(chan struct{}, 1),
	}
	t.inherited.Store(new([]*history.Row))
	t.open.Store(&[]Denial{})
	return t
}

// PoliciesChanged asks for a review. It never waits.
func (t *Tracker) PoliciesChanged() {
	t.changedAt.Store(time.Now().UnixNano())
	wait.Signal(t.changed)
}

// Inherit replaces the rows of departed nodes whose denials this node counts. It never waits.
func (t *Tracker) Inherit(rows []*history.Row) {
	t.inherited.Store(&rows)
	wait.Signal(t.hasNewRows)
	wait.Signal(t.changed)
}

// Run reports the open denials after each review, until ctx ends.
func (t *Tracker) Run(ctx context.Context, report func(context.Context, []Denial)) {
	for wait.Sleep(ctx, settleTime) {
		_, hasRecent := t.review(time.Now().Add(-history.DenialLifetime), routineBudget)
		report(ctx, *t.open.Load())

		select {
		case <-time.After(reviewEvery - settleTime):
		case <-t.changed:
		case <-ctx.Done():
		}

		if !hasRecent {
			t.awaitWork(ctx)
		}
	}
}

// awaitWork returns when there is a denial to review, or calls must be predicted.
func (t *Tracker) awaitWork(ctx context.Context) {
	for !t.predicts() {
		select {
		case <-t.changed:
			continue
		case <-t.recorder.Denied():
		case <-t.hasNewRows:
		case <-ctx.Done():
		}
		return
	}
}

// Mark gives the denied rows of the recorder's answer their reviews, and adds the predicted denials of its calls.
func (t *Tracker) Mark(record *history.Record) {
	if !t.predicts() && !slices.ContainsFunc(record.Rows(), isDenied) {
		return
	}

	verdicts, _ := t.review(record.Since, answerBudget)
	t.addPredicted(record)
	mark(record, verdicts)
}

// MarkForeign gives reviews to the denied rows of nodes that cannot answer, and to the rows that ask about an unheard end.
// It uses none of this node's rows, so all agents agree.
func (t *Tracker) MarkForeign(record *history.Record) {
	denied := slices.DeleteFunc(slices.Clone(record.Rows()), func(r *history.Row) bool { return !isDenied(r) })
	calls := newCallIndex(record.Rows(), denied)

	begin := time.Now()
	verdicts := map[history.Key]datedVerdict{}
	for _, row := range record.Rows() {
		switch {
		case time.Since(begin) > answerBudget:
		case row.Review == history.ReviewUnheard && t.Unheard != nil:
			verdicts[row.Key] = datedVerdict{Verdict: t.Unheard(row, record.Nodes, t.hasMetPolicies(row))}
		case row.Review == "" && isDenied(row):
			verdicts[row.Key] = datedVerdict{Verdict: t.judge(row, calls.evidence(row, &memory{}))}
		}
	}

	closeSearchedNames(denied, verdicts)
	mark(record, verdicts)
}

// mark replaces the reviews of rows. A denial by the other end becomes a row of that end, which is where a reader looks for it.
func mark(record *history.Record, verdicts map[history.Key]datedVerdict) {
	var marked history.Set
	for _, r := range record.Rows() {
		row := *r
		v := verdicts[row.Key]
		row.Review = cmp.Or(v.Review, row.Review)
		if v.OtherEndsRule != "" {
			marked.Add(row.DeniedAtOtherEnd(v.OtherEndsRule, v.Review))
			row.Review = history.ReviewAllowed
		}
		marked.Add(row)
	}
	record.Set = marked
}

// Count returns the number of open denials at the last review.
func (t *Tracker) Count() int { return len(*t.open.Load()) }

// ByNamespace counts them by the namespaces of their clients, and those of nodes under "". It leaves out outside
// clients, because anybody can cause their denials.
func (t *Tracker) ByNamespace() map[string]int {
	counts := map[string]int{}
	for _, d := range *t.open.Load() {
		if d.Caller() != labels.NameWorld {
			counts[d.From.Namespace()]++
		}
	}
	return counts
}

func isDenied(r *history.Row) bool { return r.Outcome == history.Denied }

// review judges the rows that were denied since a time. Nobody changes the map that it returns.
func (t *Tracker) review(since time.Time, budget time.Duration) (_ map[history.Key]datedVerdict, hasRecent bool) {
	t.mu.Lock()
	defer t.mu.Unlock()

	rows := t.recorder.Rows()
	rows = slices.Concat(rows, t.predictedDenials(rows), *t.inherited.Load())
	denied := t.loadDenied(rows)
	waiting := t.inTurns(denied, since)
	calls := newCallIndex(rows, waiting)

	begin := time.Now()
	for _, row := range waiting {
		if time.Since(begin) > budget {
			break
		}

		v := t.verdicts[row.Key]
		evidence := calls.evidence(row, &v.memory)
		evidence.IsCurrent = t.isCurrent(row)
		v.Verdict = t.judge(v.named, evidence)
		v.judged, v.attempt = time.Now(), row.Last
		t.verdicts[row.Key] = v
	}

	closeSearchedNames(denied, t.verdicts)

	recent := slices.DeleteFunc(denied, func(r *history.Row) bool { return begin.Sub(r.Last) > history.DenialLifetime })
	t.open.Store(new(t.openAmong(recent)))
	return t.verdicts, len(recent) > 0
}

// closeSearchedNames leaves one denial open for a name, and none for the queries that a resolver has made from it.
func closeSearchedNames(denied []*history.Row, verdicts map[history.Key]datedVerdict) {
	queries := history.Queries(denied)
	for _, row := range denied {
		v := verdicts[row.Key]
		isDeniedToo := func(name string) bool { return queries[history.Query{Client: row.Client(), Name: name}] }
		if v.Review == history.ReviewOpen && slices.ContainsFunc(v.Searched, isDeniedToo) {
			v.Review, v.OtherEndsRule = history.ReviewAllowed, ""
			verdicts[row.Key] = v
		}
	}
}

// loadDenied returns the denied rows between known ends, the newest first. It begins a new map with the verdicts that still count.
func (t *Tracker) loadDenied(rows []*history.Row) (denied []*history.Row) {
	former := t.verdicts
	t.verdicts = map[history.Key]datedVerdict{}
	if !slices.ContainsFunc(rows, isDenied) {
		return nil
	}

	for i, recognised := range history.WithPodsRecognised(rows) {
		switch row := rows[i]; {
		case !isDenied(row):
		case recognised.StillDenied():
			denied = append(denied, row)
			v := former[row.Key]
			v.named = recognised
			t.verdicts[row.Key] = v
		default:
			t.verdicts[row.Key] = datedVerdict{Verdict: Verdict{Review: history.ReviewUnknownPod}}
		}
	}

	slices.SortStableFunc(denied, func(a, b *history.Row) int { return b.Last.Compare(a.Last) })
	return denied
}

// inTurns orders rows for judging: one of each client in turn, and of these first the one that has waited longest.
func (t *Tracker) inTurns(denied []*history.Row, since time.Time) []*history.Row {
	rows := slices.DeleteFunc(slices.Clone(denied), func(r *history.Row) bool { return r.Last.Before(since) })
	judged := map[*history.Row]time.Time{}
	for _, r := range rows {
		judged[r] = t.verdicts[r.Key].judged
	}
	slices.SortStableFunc(rows, func(a, b *history.Row) int { return judged[a].Compare(judged[b]) })

	turns := map[*history.Row]int{}
	taken := map[history.Workload]int{}
	for _, r := range rows {
		turns[r] = taken[r.Client()]
		taken[r.Client()]++
	}
	slices.SortStableFunc(rows, func(a, b *history.Row) int { return turns[a] - turns[b] })
	return rows
}

// isCurrent reports whether a row's last attempt has met the present policies. It is false for a row that was allowed
// after its last attempt, so that an expired DNS answer does not open it again.
func (t *Tracker) isCurrent(row *history.Row) bool {
	former := t.verdicts[row.Key]
	if former.Review == history.ReviewAllowed && former.attempt.Equal(row.Last) {
		return false
	}
	return t.hasMetPolicies(row)
}

func (t *Tracker) hasMetPolicies(row *history.Row) bool {
	return row.Last.After(time.Unix(0, t.changedAt.Load()).Add(settleTime))
}

func (t *Tracker) openAmong(rows []*history.Row) (open []Denial) {
	listed := map[string]bool{}
	for _, row := range rows {
		v := t.verdicts[row.Key]
		if v.Review != "" && v.Review != history.ReviewOpen {
			continue
		}
		if name := v.named.Connection(); !listed[name] {
			listed[name] = true
			open = append(open, Denial{v.named, v.ClientPod, v.ServerPod})
		}
	}
	return open
}
