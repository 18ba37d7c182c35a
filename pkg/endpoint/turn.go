package endpoint

import (
	"reflect"

	"github.com/weirnet/weir/pkg/endpoint/regeneration"
)

// Turn is the right to change an endpoint; only one exists at a time. Keep it short and
// end it with Unlock.
type Turn struct {
	// Row is a private copy that is published by Unlock. Its State is set
	// through SetState only.
	Row *Row

	e     *Endpoint
	old   *Row // as the turn found it
	state regeneration.State
	after []func() // run by Unlock, once the change is published

	unlocked bool

	// onlyRevisions means that the turn changed nothing but policy revisions, which are not in
	// the record. Every change of policy makes such a turn for each endpoint of the node.
	onlyRevisions bool
}

// LockAlive waits for the caller's turn. It fails with a NotAliveError once the
// endpoint is disconnecting.
func (e *Endpoint) LockAlive() (*Turn, error) {
	t, err := e.lock()
	if err != nil {
		return nil, err
	}
	if !t.state.Alive() {
		t.Unlock()
		return nil, e.notAlive()
	}
	return t, nil
}

// lock does the same as LockAlive, but also for an endpoint that is being deleted.
func (e *Endpoint) lock() (*Turn, error) {
	select {
	case <-e.free:
		t := &Turn{e: e, old: e.Row()}
		row := *t.old
		t.Row, t.state = &row, row.State
		return t, nil
	case <-e.done:
		return nil, e.notAlive()
	}
}

// Update runs f in a turn.
func (e *Endpoint) Update(f func(*Turn)) error {
	t, err := e.LockAlive()
	if err != nil {
		return err
	}
	defer t.Unlock()
	f(t)
	return nil
}

// Unlock ends the turn. When it returns, Row shows the change.
func (t *Turn) Unlock() {
	if t.unlocked { // it would let two turns run at once
		panic("endpoint: a turn was ended twice")
	}
	t.unlocked = true
	t.releaseUnneeded()
	t.publish()
	if t.onlyRevisions && !t.e.own.retry {
		t.e.free <- struct{}{}
	} else {
		t.e.ended <- t
	}
	for _, f := range t.after {
		f()
	}
}

// publish makes the changes of the turn visible, if there are any.
func (t *Turn) publish() {
	t.Row.State = t.state
	if t.Row.NextPolicyRevision == t.old.NextPolicyRevision && reflect.DeepEqual(t.Row, t.old) { // the most frequent difference first
		return
	}
	t.Row.Seq++
	close(t.e.pub.Swap(&publication{row: t.Row, next: make(chan struct{})}).next)
	if observe := t.e.cfg.Observe; observe != nil {
		observe(t.old, t.Row)
	}
}

// State is the state as the turn has set it so far.
func (t *Turn) State() regeneration.State { return t.state }

// SetState follows the transition table. It reports whether the state changed.
// Asking for the state that is already there, and asking a queued endpoint to
// wait again, is quietly refused; any other transition outside the table is
// also noted in the status log.
func (t *Turn) SetState(to regeneration.State, reason string) bool {
	from := t.state
	if from == to {
		return false
	}
	if !regeneration.Allowed(from, to) {
		// It is normal that a build ends while the next one is queued.
		quiet := to == regeneration.StateReady &&
			(from == regeneration.StateWaitingToRegenerate || from == regeneration.StateWaitingForIdentity)
		if !quiet && from.Alive() {
			t.e.Note(TopicState, SeverityWarning, "refused to go from %s to %s (%s)", from, to, reason)
		}
		return false
	}
	t.state, t.Row.Reason = to, reason
	t.e.status.add(stateEntry(to, reason))
	t.e.log.Debug("State changed", LogState, string(to), "from", string(from), "reason", reason)
	if to == regeneration.StateDisconnecting {
		t.e.kill()
	}
	return true
}

// releaseUnneeded releases the identities that neither Wish nor the kernel nor a running
// build needs.
func (t *Turn) releaseUnneeded() {
	own := &t.e.own
	if !t.state.Alive() {
		return // a deletion releases them, as its last step
	}
	for id := range own.held {
		if id == t.Row.Identity || t.Row.Built() && id == t.Row.Layout.Identity || own.building && id == own.buildID {
			continue
		}
		delete(own.held, id)
		t.after = append(t.after, func() { t.e.cfg.Identities.Release(id) })
	}
}
