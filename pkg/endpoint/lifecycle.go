package endpoint

import (
	"context"
	"net/netip"

	"github.com/weirnet/weir/pkg/endpoint/regeneration"
	"github.com/weirnet/weir/pkg/identity"
)

// Restore starts an endpoint from its record, in state restoring. Nothing is
// built before Resume.
func Restore(cfg Config, rec Record) *Endpoint {
	row := rec.row()
	row.State, row.Restored, row.BootID = regeneration.StateRestoring, true, cfg.BootID
	row.Reason = "restored from its record"
	if rec.made {
		row.Reason = "restored from the kernel; its record was lost"
		if kept, ok := cfg.Settings.Of(row.Pod); ok {
			row.Settings = kept
		}
	}
	if rec.Deleting {
		row.State, row.Reason = regeneration.StateDisconnecting, "its deletion was interrupted"
	}
	e := newEndpoint(cfg, row, rec.extra)
	if err := cfg.Settings.Keep(row.Pod, row.Settings); err != nil && !rec.Deleting {
		e.Note(TopicOther, SeverityWarning, "%v", err)
	}
	if rec.Deleting {
		e.kill()
	}
	if rec.made {
		e.persist() // before the owner runs; the owner tries again if this fails
	}
	e.start()
	return e
}

// Claim acquires the identity of a restored endpoint again, so that the policy knows it.
// Call it for all restored endpoints before the first Resume: an endpoint that is built
// earlier would not know the identities of the others, and would cut their flows.
func (e *Endpoint) Claim(ctx context.Context) error {
	ls := e.Row().Labels
	if len(ls) == 0 {
		return nil
	}
	id, err := e.cfg.Identities.Acquire(ctx, ls)
	if err != nil {
		return err
	}
	t, err := e.LockAlive()
	if err != nil {
		e.cfg.Identities.Release(id.ID)
		return err
	}
	defer t.Unlock()
	e.own.held[id.ID] = ls
	return nil
}

// Resume continues the life of a restored endpoint: it allocates the identity from the
// labels of the record, and then the endpoint is built. Call it when all restored
// endpoints are registered. If the record has no labels, SetLabels does this later.
func (e *Endpoint) Resume() {
	_ = e.Update(func(t *Turn) { // fails only for an endpoint that is being deleted
		if t.state == regeneration.StateRestoring && len(t.Row.Labels) > 0 {
			t.needIdentity("restored")
		}
	})
}

// HoldSlot records the policy slot of the endpoint: the one that an earlier agent left in
// force, or 0 after a deletion has released the slot.
func (e *Endpoint) HoldSlot(slot uint32, group string) {
	if t, err := e.lock(); err == nil {
		t.Row.Slot, t.Row.SlotGroup = slot, group
		t.Unlock()
	}
}

// BeginDelete moves to disconnecting: from here on LockAlive fails. When it
// returns, the record says that the endpoint is being deleted, so that the next
// agent finishes an interrupted deletion.
func (e *Endpoint) BeginDelete(reason string) {
	t, err := e.lock()
	if err != nil {
		return
	}
	t.SetState(regeneration.StateDisconnecting, reason)
	t.Unlock()
	if t, err := e.lock(); err == nil { // the owner writes the record before the next turn
		t.Unlock()
	}
}

// WaitBuilds drops the queued build and waits for the running one to end.
func (e *Endpoint) WaitBuilds(ctx context.Context) error { return e.cfg.Queue.Cancel(ctx, e) }

// RemoveRecord removes the record for good. It may be repeated.
func (e *Endpoint) RemoveRecord() error {
	t, err := e.lock()
	if err != nil {
		return nil // the owner has ended: the record was removed before
	}
	e.own.gone = true
	t.Unlock()
	return removeRecord(e.cfg.StateDir, e.ID)
}

// FinishDelete moves to disconnected and ends the endpoint's goroutines.
func (e *Endpoint) FinishDelete() {
	if t, err := e.lock(); err == nil {
		t.SetState(regeneration.StateDisconnected, "deleted")
		t.Unlock()
	}
	e.Close()
}

// SetPrefix tells the endpoint which prefix identity now covers one of its addresses. If
// the endpoint map has another one, a build corrects it. A running build may be writing any
// value, so the comparison waits for its end.
func (e *Endpoint) SetPrefix(addr netip.Addr, prefix identity.NumericIdentity) {
	_ = e.Update(func(t *Turn) { // fails only for an endpoint that is being deleted
		i := 0
		if addr == t.Row.IPv6 {
			i = 1
		}
		if e.own.prefixes[i] = &prefix; !e.own.building {
			t.followPrefixes()
		}
	})
}

// followPrefixes asks for a build if the kernel lacks a prefix identity that SetPrefix has
// told since the last call.
func (t *Turn) followPrefixes() {
	for i, told := range t.e.own.prefixes {
		if told != nil && t.Row.Enforces() && t.Row.PrefixIdentities[i] != *told {
			t.regenerate(regeneration.LevelPolicy, "prefix identity changed")
		}
	}
	clear(t.e.own.prefixes[:])
}
