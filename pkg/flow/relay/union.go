package relay

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/util/wait"
)

const (
	unionRows    = 500_000
	fetchEvery   = time.Minute
	saveEvery    = 10 * time.Minute
	fetchOverlap = time.Minute // for requests, which the proxy reports when they end
)

// The relay's own losses are those of two more nodes.
const (
	relayNode  = "(relay)"
	volumeNode = "(relay's volume)"
)

// union holds the rows of all nodes, also of those that have left.
type union struct {
	days    int
	store   history.Store
	fetched map[string]time.Time // the end of each node's last complete answer, by its own clock

	mu      sync.Mutex
	table   history.Table
	nodes   map[string]history.Coverage
	dropped uint64 // rows of nodes that did not even reach the table
	unsaved error  // of the last save
}

// KeepHistory loads the history in a directory. The result fetches the nodes' rows into it until its
// context ends. Call KeepHistory before the first request.
func (r *Relay) KeepHistory(dir string, days int, log *slog.Logger) func(context.Context) {
	u := &union{
		days:    days,
		store:   history.Store{Dir: dir},
		table:   history.Table{Limit: unionRows, Bytes: r.memory.share},
		nodes:   map[string]history.Coverage{},
		fetched: map[string]time.Time{},
	}

	u.load(log)
	r.union = u

	return func(ctx context.Context) {
		var saved time.Time
		var failed bool
		for running := true; running; {
			pause := fetchEvery
			vanished, err := r.fetchHistory(ctx)
			if err != nil { // no node is known yet
				pause = retry
			}
			retried := failed && err == nil // each minute, but not at the pace of retry
			if vanished || retried || time.Since(saved) >= saveEvery {
				failed = !u.save(log)
				saved = time.Now()
			}
			running = wait.Sleep(ctx, pause)
		}
		u.save(log)
	}
}

// fetchHistory reports whether a node has stopped answering, so that the union may have the only copy of its rows.
func (r *Relay) fetchHistory(ctx context.Context) (vanished bool, err error) {
	u := r.union
	request := func(node string) *flowv1.GetHistoryRequest {
		if last, ok := u.fetched[node]; ok {
			return &flowv1.GetHistoryRequest{Since: timestamppb.New(last.Add(-fetchOverlap))}
		}
		return &flowv1.GetHistoryRequest{}
	}

	fetched := map[string]time.Time{}
	err = r.eachHistory(ctx, request, func(record nodeRecord) {
		if ctx.Err() != nil { // the node is not at fault
			return
		}

		u.mu.Lock()
		defer u.mu.Unlock()
		for _, row := range record.rows {
			u.table.Add(*row, time.Now())
		}
		u.dropped += record.dropped

		n := record.coverage
		if n.Problem == "" && !endOf(n).Before(u.fetched[n.Node]) { // else all its rows are fetched next time
			fetched[n.Node] = endOf(n)
		}
		n = withEarlier(n, u.nodes[n.Node])
		if len(n.Watched) > 0 {
			u.nodes[n.Node] = n
		}
	})

	for node := range u.fetched {
		vanished = vanished || fetched[node].IsZero()
	}
	u.fetched = fetched
	return vanished, err
}

func endOf(n history.Coverage) time.Time {
	if len(n.Watched) == 0 {
		return time.Time{}
	}
	return n.Watched[len(n.Watched)-1].To
}

// withEarlier adds the intervals that a node does not report any more.
func withEarlier(n, kept history.Coverage) history.Coverage {
	if len(kept.Watched) == 0 {
		return n
	}
	earlier := kept.Watched
	if len(n.Watched) > 0 {
		begin := n.Watched[0].From
		earlier = slices.DeleteFunc(kept.WatchedUntil(begin), func(w history.Interval) bool { return w.From.Equal(begin) })
	}
	if len(earlier) > 0 {
		n.Joined = kept.Joined
		n.Preceded = kept.Preceded
		n.Watched = slices.Concat(earlier, n.Watched)
	}
	return n
}

func (u *union) rows(since time.Time, namespace string) history.Set {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.table.Select(since, namespace)
}

// coverage completes that of the present nodes, and adds the nodes that have left since a time.
func (u *union) coverage(present []history.Coverage, since time.Time) (all []history.Coverage) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.noteDropped()

	gone := maps.Clone(u.nodes)
	if u.unsaved != nil {
		gone[volumeNode] = volumeProblem(fmt.Sprintf("the history cannot be saved (%v), so the rows of nodes that have left may be missing; "+
			"check the volume of --history-dir", u.unsaved))
	}
	for _, n := range present {
		all = append(all, withEarlier(n, gone[n.Node]))
		delete(gone, n.Node)
	}

	for _, n := range gone {
		if endOf(n).Before(since) {
			continue
		}
		n.Gone = true
		n.Modes = nil
		if n.Node != volumeNode {
			n.Problem = ""
		}
		all = append(all, n)
	}
	return all
}

// noteDropped records rows without room as the losses of relayNode. u.mu is held.
func (u *union) noteDropped() {
	if dropped := u.dropped + u.table.TakeDropped(); dropped > 0 {
		w := history.Interval{From: time.Now(), To: time.Now(), Lost: dropped}
		if before := u.nodes[relayNode].Watched; len(before) > 0 {
			w.From = before[0].From
			w.Lost += before[0].Lost
		}
		u.dropped = 0
		u.nodes[relayNode] = history.Coverage{Node: relayNode, Joined: w.From, Watched: []history.Interval{w}}
	}
}

// volumeProblem is a gap in all answers whose time includes this moment. It expires like the rows that it may stand for.
func volumeProblem(text string) history.Coverage {
	now := time.Now()
	return history.Coverage{Node: volumeNode, Problem: text, Joined: now, Watched: []history.Interval{{From: now, To: now}}}
}

func (u *union) load(log *slog.Logger) {
	kept, err := u.store.Load(u.table.Read)
	for _, n := range kept.Nodes {
		u.nodes[n.Node] = n
	}

	lost := func(cause string) {
		u.nodes[volumeNode] = volumeProblem(fmt.Sprintf("%s, so the rows of nodes that left before %s may be missing; "+
			"ask with --since for a later time", cause, time.Now().UTC().Format("2006-01-02 15:04 MST")))
	}
	if err != nil {
		log.Warn("Cannot use a file of the history", "error", err)
		lost("the relay could not read its history")
		u.mark(log) // the file is set aside, so the next start would find nothing wrong
	} else if u.store.IsMarked() {
		lost("the relay ended before it could save its history")
	}
}

func (u *union) mark(log *slog.Logger) {
	if err := u.store.Mark(); err != nil {
		log.Warn("Cannot note on the volume that the history is incomplete", "error", err)
	}
}

// save reports whether it has succeeded.
func (u *union) save(log *slog.Logger) bool {
	record := &history.Record{Until: time.Now()}

	u.mu.Lock()
	u.noteDropped()
	begin := u.table.Expire(u.days, record.Until)
	for name, n := range u.nodes {
		n.Watched = slices.Clone(n.Watched) // answers share it
		n.Forget(begin)
		if len(n.Watched) == 0 {
			delete(u.nodes, name)
		} else {
			u.nodes[name] = n
			record.Nodes = append(record.Nodes, n)
		}
	}
	record.Set = u.table.Select(time.Time{}, "")
	u.mu.Unlock()

	err := u.store.Save(record)
	if err == nil {
		err = u.store.Unmark()
	}
	if err != nil {
		log.Warn("Cannot save the history, which stays in memory; check the volume of --history-dir", "error", err)
		u.mark(log)
	}

	u.mu.Lock()
	defer u.mu.Unlock()
	u.unsaved = err
	return err == nil
}
