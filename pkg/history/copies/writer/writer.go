package writer

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/history/copies"
	"github.com/weirnet/weir/pkg/k8s"
	"github.com/weirnet/weir/pkg/util/wait"
)

const (
	tick      = 5 * time.Second
	gatherFor = time.Minute      // after a new row, because more usually follow
	minPause  = 10 * time.Minute // between two writes
	maxPause  = 24 * time.Hour
	retry     = 30 * time.Second
	exitLimit = 3 * time.Second

	codeUncopied = "history-uncopied"
)

// Recorder has the history of the node.
type Recorder interface {
	NewRows() uint64
	Snapshot() *history.Record
	Restore(earlier *history.Record)
}

// Objects is the resource of WeirHistories.
type Objects interface {
	Patch(ctx context.Context, o copies.Object, field string, value any) (copies.Object, error)
}

// Writer needs all its exported fields but Heir.
type Writer struct {
	Node     string
	Recorder Recorder
	Objects  Objects
	Warnings *health.Registry
	// IsLeaving reports whether the node takes no new pods, and IsDrained whether it runs no workload any more.
	IsLeaving, IsDrained func() bool
	Heir                 *Heir

	object  *copies.Object // as it is stored, without its record; nil: it must be read
	written time.Time
	copied  map[uint64]bool // the hashes of the rows of that time

	newRows      uint64    // of the Recorder, when the rows were last compared
	changedAt    time.Time // when more were first seen; zero: there are none
	failingSince time.Time
	retryAt      time.Time
}

// Run writes until ctx ends, and once more then.
func (w *Writer) Run(ctx context.Context) {
	for running := true; running; running = wait.Sleep(ctx, w.pause(time.Now())) {
		w.Step(ctx, time.Now())
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), exitLimit)
	defer cancel()
	_ = w.sync(ctx, time.Now(), true) // the file has the rows, and an answer names a copy that ends early
}

// pause ends exactly with minPause, so that no row waits for longer than that.
func (w *Writer) pause(now time.Time) time.Duration {
	if left := w.written.Add(minPause).Sub(now); left > 0 {
		return min(left, tick)
	}
	return tick
}

// Step writes the copy if that is due.
func (w *Writer) Step(ctx context.Context, now time.Time) {
	if now.Before(w.retryAt) && !w.IsLeaving() {
		return
	}

	err := w.sync(ctx, now, false)
	if err == nil && w.Heir.isDue(now) {
		err = w.readInherited(ctx)
	}
	if err == nil {
		w.failingSince = time.Time{}
		w.Warnings.Clear(codeUncopied, "")
		return
	}

	if w.failingSince.IsZero() {
		w.failingSince = now
	}
	if now.Sub(w.failingSince) >= retry { // a new node's object usually comes within seconds
		w.retryAt = now.Add(retry)
	}
	if now.Sub(w.failingSince) >= minPause {
		w.Warnings.Set(health.Warning{
			Code: codeUncopied,
			Text: "the history has no current copy in the API server, so it would be lost with this node: " + err.Error(),
			Next: "see the log of weir-operator, which creates the WeirHistory of each node, or set history-copy to false",
		})
	}
}

func (w *Writer) sync(ctx context.Context, now time.Time, isExit bool) error {
	err := w.writeIfDue(ctx, now, isExit)
	if k8s.Conflict(err) { // the operator has changed the object's room
		err = w.writeIfDue(ctx, now, isExit)
	}
	return err
}

func (w *Writer) writeIfDue(ctx context.Context, now time.Time, isExit bool) error {
	if w.object == nil {
		if err := w.read(ctx, now); err != nil {
			return err
		}
	}

	newRows := w.Recorder.NewRows()
	if newRows != w.newRows && w.changedAt.IsZero() {
		w.changedAt = now
	}

	age := now.Sub(w.written).Abs() // the clock may have been set back
	hasChange := !w.changedAt.IsZero()
	hasWaited := now.Sub(w.changedAt) >= gatherFor && age >= minPause
	isChangeDue := hasChange && (isExit || hasWaited)

	// The daily write waits for a pending change. Otherwise a new node would write an empty copy, and its first rows only after minPause.
	isOld := age >= maxPause && (!hasChange || isChangeDue)

	// A drained copy claims that nothing more will come. An empty node is not enough for that, because it may get a pod at any time.
	isDrained := w.IsLeaving() && w.IsDrained()
	mustWrite := isOld || isDrained != w.object.Copy.Drained
	if isDrained && !mustWrite {
		mustWrite = isExit || (hasChange && w.lacksRowOfWorkload())
	}
	mustWrite = mustWrite || (isExit && w.lacksRecentDenial(now))
	if !mustWrite && !isChangeDue {
		return nil
	}

	record := reduce(w.Recorder.Snapshot())
	if mustWrite || slices.ContainsFunc(record.Rows(), w.isUncopied) {
		if err := w.write(ctx, record, isDrained); err != nil {
			return err
		}
		w.written = now
	}
	w.newRows, w.changedAt = newRows, time.Time{}
	return nil
}

func (w *Writer) isUncopied(r *history.Row) bool { return !w.copied[r.Hash()] }

// lacksRecentDenial reports whether a denial has an attempt that the copy lacks, and that keeps it open.
func (w *Writer) lacksRecentDenial(now time.Time) bool {
	return slices.ContainsFunc(reduce(w.Recorder.Snapshot()).Rows(), func(r *history.Row) bool {
		return r.Outcome == history.Denied && r.Last.After(w.written) && now.Sub(r.Last) <= history.DenialLifetime
	})
}

// lacksRowOfWorkload notices a pod that has come and gone between two steps.
func (w *Writer) lacksRowOfWorkload() bool {
	return slices.ContainsFunc(reduce(w.Recorder.Snapshot()).Rows(), func(r *history.Row) bool {
		local := r.From
		if r.Ingress {
			local = r.To
		}
		return local.Namespace() != "" && !SurvivesDrain(local.Workload) && w.isUncopied(r)
	})
}

// SurvivesDrain reports whether a drain leaves the pods of an owner, given as Kind/name, on their node.
func SurvivesDrain(owner string) bool {
	return strings.HasPrefix(owner, "DaemonSet/") || strings.HasPrefix(owner, "Node/")
}

// fetch gets the object by an empty patch, which etcd does not see. The right to get it would cover all nodes.
func (w *Writer) fetch(ctx context.Context) (copies.Object, error) {
	var named copies.Object
	named.Name = w.Node
	return w.Objects.Patch(ctx, named, "metadata", struct{}{})
}

func (w *Writer) readInherited(ctx context.Context) error {
	object, err := w.fetch(ctx)
	if err == nil {
		w.Heir.take(object.Spec.Inherited)
	}
	return err
}

func (w *Writer) read(ctx context.Context, now time.Time) error {
	object, err := w.fetch(ctx)
	if err != nil {
		return err
	}

	record, err := copies.Unpack(object.Copy.Record)
	if errors.Is(err, history.ErrNewer) { // a damaged one is replaced
		return err
	}
	w.Recorder.Restore(record)

	w.remember(object, record)
	w.written = record.Until
	if w.changedAt.IsZero() {
		w.changedAt = now // the file may have rows that the copy lacks
	}

	// If the node dies early and its name returns, this copy shows the next agent that there was a time before its own.
	if object.Copy.Record == "" {
		return w.write(ctx, reduce(w.Recorder.Snapshot()), false)
	}
	return nil
}

func (w *Writer) write(ctx context.Context, record *history.Record, isDrained bool) error {
	text, err := copies.Pack(record, w.object.Spec.MaxBytes, copies.AsLostEvents)
	if err != nil {
		return err
	}

	object, err := w.Objects.Patch(ctx, *w.object, "copy", copies.Copy{Record: text, Drained: isDrained})
	if err != nil {
		w.object = nil
		return err
	}
	w.remember(object, record)
	return nil
}

func (w *Writer) remember(object copies.Object, record *history.Record) {
	w.Heir.take(object.Spec.Inherited)
	object.Copy.Record = ""
	w.object = &object

	w.copied = make(map[uint64]bool, len(record.Rows()))
	for _, r := range record.Rows() {
		w.copied[r.Hash()] = true
	}
}
