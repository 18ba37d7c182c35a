package endpoint

import (
	"context"
	"fmt"
	"time"

	"github.com/weirnet/weir/pkg/endpoint/regeneration"
	"github.com/weirnet/weir/pkg/labels"
)

// Regenerate asks for a build. It reports whether this request queued a build. It returns
// false if a build is already waiting, if the identity that is being allocated will bring
// a build, or if the endpoint is being deleted.
func (e *Endpoint) Regenerate(level regeneration.Level, reason string) (queued bool) {
	_ = e.Update(func(t *Turn) { queued = t.regenerate(level, reason) }) // an endpoint that goes away needs no build
	return queued
}

// regenerate is Regenerate within a turn.
func (t *Turn) regenerate(level regeneration.Level, reason string) bool {
	own := &t.e.own
	own.pending = regeneration.Max(own.pending, level)
	queued := false
	switch t.state {
	case regeneration.StateWaitingToRegenerate:
	case regeneration.StateRestoring:
		if _, held := own.held[t.Row.Identity]; !held {
			return false // a build follows when the identity is allocated
		}
	case regeneration.StateWaitingForIdentity:
		if t.Row.Identity == 0 {
			if !t.Row.Built() {
				return false
			}
			// Build under the old identity, so that a policy change does not wait for an
			// allocation.
			level = regeneration.LevelPolicy
			queued = true
			break
		}
		fallthrough
	default:
		if !t.SetState(regeneration.StateWaitingToRegenerate, reason) {
			return false
		}
		queued = true
	}
	e := t.e
	t.after = append(t.after, func() { e.cfg.Queue.Enqueue(e, level, reason) })
	return queued
}

// Retry queues a build again after a failure, if it is still wanted.
func (e *Endpoint) Retry(level regeneration.Level, reason string) {
	_ = e.Update(func(t *Turn) {
		switch t.state {
		case regeneration.StateWaitingToRegenerate, regeneration.StateWaitingForIdentity:
			t.regenerate(level, reason)
		case regeneration.StateReady:
			if t.Row.Degraded != "" {
				t.regenerate(level, reason)
			}
		}
	})
}

// BeginBuild moves the endpoint to regenerating and returns the snapshot that
// the build works on and the highest level asked for. An endpoint that waits for
// a new identity is built under the one that the kernel has; its state stays. It returns
// false if there is nothing to build, because there is no identity at all or the endpoint
// is being deleted.
func (e *Endpoint) BeginBuild() (row *Row, level regeneration.Level, ok bool) {
	t, err := e.LockAlive()
	if err != nil {
		return nil, 0, false
	}
	own := &e.own
	switch {
	case t.state == regeneration.StateWaitingForIdentity && t.Row.Built():
		level, ok = regeneration.LevelPolicy, true
		old := *t.Row
		own.buildFor = old.LabelsInForce
		old.Identity = old.Layout.Identity
		old.Labels = own.held[old.Identity]
		row = &old
	case t.Row.Identity != 0:
		if ok = t.SetState(regeneration.StateRegenerating, ""); ok {
			level, own.pending = own.pending, 0
			row, own.buildFor = t.Row, t.Row.LabelRevision
		}
	}
	if ok {
		own.building, own.buildID = true, row.Identity
		settings := row.Settings
		t.Row.building = &settings
	}
	t.Unlock()
	return row, level, ok
}

// CommitBuild records what the build has put into the kernel, and moves to
// ready. It returns false if the snapshot is out of date: labels or policy changed during
// the build, and another build follows.
func (e *Endpoint) CommitBuild(done Realized) (ready bool) {
	t, err := e.lock()
	if err != nil {
		return false
	}
	defer t.Unlock()
	e.own.building, e.own.buildID = false, 0
	done.LabelsInForce, t.Row.Restored = e.own.buildFor, false
	t.Row.realize(done)
	t.followPrefixes()
	return t.SetState(regeneration.StateReady, "")
}

// realize records what a build has put into force.
func (r *Row) realize(done Realized) {
	r.Realized, r.building = done, nil
	r.AttemptedRevision = done.PolicyRevision
	r.NextPolicyRevision = max(r.NextPolicyRevision, done.PolicyRevision)
	if r.PolicyRevision >= r.AffectedRevision {
		r.PolicyRevision = r.NextPolicyRevision // later revisions do not concern this endpoint
	}
}

// CommitPolicy records a build that put its policy into force, but left the former
// programs on the link because the new ones could not be loaded. It moves back to
// waiting-to-regenerate and reports whether the caller should retry, as FailBuild does.
func (e *Endpoint) CommitPolicy(done Realized, level regeneration.Level) (retry bool) {
	t, err := e.lock()
	if err != nil {
		return false
	}
	defer t.Unlock()
	done.Layout, done.LabelsInForce = t.Row.Layout, t.Row.LabelsInForce
	t.Row.realize(done)
	return t.failed(fmt.Errorf("the new programs could not be loaded; the former programs keep running, with the current policy: %s", done.Refused), level)
}

// FailBuild records why a build failed and moves back to
// waiting-to-regenerate. It reports whether the caller should retry later. That is not
// needed if another build follows anyway.
func (e *Endpoint) FailBuild(cause error, level regeneration.Level, revision uint64) (retry bool) {
	t, err := e.lock()
	if err != nil {
		return false
	}
	defer t.Unlock()
	t.Row.AttemptedRevision = max(t.Row.AttemptedRevision, revision)
	return t.failed(cause, level)
}

// failed ends a build that did not finish all its steps.
func (t *Turn) failed(cause error, level regeneration.Level) (retry bool) {
	own := &t.e.own
	own.building, own.buildID = false, 0
	own.pending = regeneration.Max(own.pending, level)
	t.Row.building = nil
	clear(own.prefixes[:]) // the next attempt reads them anew
	if t.state == regeneration.StateWaitingForIdentity {
		return t.Row.Built()
	}
	if t.state != regeneration.StateRegenerating {
		return false
	}
	t.Row.Reason = cause.Error()
	t.Row.Failures++
	t.e.status.add(StatusEntry{Time: time.Now(), Topic: TopicBPF, Severity: SeverityFailure, State: t.state, Message: cause.Error()})
	return t.SetState(regeneration.StateWaitingToRegenerate, cause.Error())
}

// DoubtPolicy says that the slot in force may differ from RealizedPolicy, because a
// change in place stopped half way. The next build writes the slot again.
func (e *Endpoint) DoubtPolicy() {
	_ = e.Update(func(t *Turn) { t.Row.RealizedPolicy = nil }) // fails only for an endpoint that is being deleted
}

// PolicyChanged tells the endpoint of a new revision of the repository.
// affected says whether the change concerns a set of labels. If it does not concern the
// endpoint, the endpoint only raises its revision. It reports whether a build is needed.
func (e *Endpoint) PolicyChanged(affected func(labels.LabelArray) bool, revision uint64) bool {
	before := e.Row()
	hit := affected == nil || before.Labels != nil && affected(before.Labels)
	build := false
	_ = e.Update(func(t *Turn) { // an endpoint that goes away needs no policy
		r := t.Row
		r.NextPolicyRevision = max(r.NextPolicyRevision, revision)
		// An endpoint that is not in sync enforces a policy for other labels or an older
		// revision than affected knows.
		if hit || r.LabelRevision != before.LabelRevision || e.Replaceable(r) && !r.InSync() {
			r.AffectedRevision = max(r.AffectedRevision, revision)
			if r.PolicyRevision < revision || !r.Enforces() {
				_, held := e.own.held[r.Identity]
				build = held || !r.Restored // else its identity comes first, which may be this change
				t.regenerate(regeneration.LevelPolicy, fmt.Sprintf("policy revision %d", revision))
			}
			return
		}
		t.onlyRevisions = true
		if r.InSync() {
			r.PolicyRevision = r.NextPolicyRevision
		}
	})
	return build
}

// WaitForPolicyRevision blocks until the endpoint enforces the revision. It does not wait
// for an endpoint without programs in the kernel, except while its first build runs, nor for
// a restored one that is not Replaceable. A build that failed for the revision ends the wait
// with its reason.
func (e *Endpoint) WaitForPolicyRevision(ctx context.Context, revision uint64) error {
	row, err := e.Wait(ctx, func(r *Row) bool {
		return e.settled(r, revision) || r.AttemptedRevision >= revision
	})
	switch {
	case err != nil && e.alive.Err() != nil:
		return nil // deleted: the endpoint needs no policy any more
	case err != nil:
		return fmt.Errorf("endpoint %d still has policy revision %d instead of %d (%s): %w", e.ID, row.PolicyRevision, revision, row.State, err)
	case !e.settled(row, revision):
		return fmt.Errorf("endpoint %d stays at policy revision %d instead of %d: %s", e.ID, row.PolicyRevision, revision, row.Reason)
	}
	return nil
}

func (e *Endpoint) settled(r *Row, revision uint64) bool {
	if !r.State.Alive() || r.PolicyRevision >= revision {
		return true
	}
	return !e.Replaceable(r) && r.State != regeneration.StateRegenerating
}

// Replaceable reports whether the kernel has a policy for the endpoint that a build can replace.
// The policy of a restored endpoint is that of the last agent.
func (e *Endpoint) Replaceable(r *Row) bool {
	return r.Enforces() || r.Restored && r.Identity != 0 && !r.Kept() && e.cfg.Queue.started.Load()
}
