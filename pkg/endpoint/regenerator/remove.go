package regenerator

import (
	"context"
	"errors"
	"fmt"
	"net/netip"

	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/endpoint/regeneration"
	"github.com/weirnet/weir/pkg/util/fault"
)

// Remove deletes an endpoint that no longer changes. It runs the steps of regeneration.Teardown,
// each of which may be repeated, and ends at the first error. The record then stays, so
// that a later call or the next agent can continue. free is called at the step that frees
// the endpoint's number.
func (r *Regenerator) Remove(ctx context.Context, e *endpoint.Endpoint, free func()) error {
	if err := e.WaitBuilds(ctx); err != nil {
		return fmt.Errorf("waiting for the build of endpoint %d to end: %w", e.ID, err)
	}
	r.forget(e)
	r.hold(e).Lock() // waits for a repair; no other begins for an endpoint that is being deleted
	row := e.Row()
	r.hold(e).Unlock()
	for _, step := range regeneration.Teardown() {
		if err := fault.Around(fault.Undo, string(step), func() error { return r.undo(ctx, e, row, step, free) }); err != nil {
			err = fmt.Errorf("removing the %s of endpoint %d: %w", step, e.ID, err)
			e.Note(endpoint.TopicBPF, endpoint.SeverityFailure, "%v", err)
			return err
		}
	}
	return nil
}

func (r *Regenerator) undo(ctx context.Context, e *endpoint.Endpoint, row *endpoint.Row, step regeneration.Undo, free func()) error {
	l := row.Desired()
	switch step {
	case regeneration.UndoEndpointMap:
		return eachAddr(l, r.cfg.Endpoints.Delete)
	case regeneration.UndoIPCache:
		for _, a := range l.Addrs() {
			r.cfg.Addresses.Withdraw(a, owner(l.ID))
		}
		return nil
	case regeneration.UndoAttach:
		return r.cfg.Datapath.Unload(ctx, l)
	case regeneration.UndoLink:
		return r.cfg.Connector.Disconnect(ctx, l)
	case regeneration.UndoPolicy:
		return r.releasePolicy(e)
	case regeneration.UndoConntrack:
		return r.cfg.Conntrack.Purge(l.Addrs())()
	case regeneration.UndoRecord:
		return e.RemoveRecord()
	case regeneration.UndoNumber:
		free()
		return nil
	case regeneration.UndoIdentity:
		return e.ReleaseIdentities(ctx)
	}
	return errors.New("no such step")
}

// releasePolicy removes the slot from the endpoint's configuration in the kernel, then
// releases the slot.
func (r *Regenerator) releasePolicy(e *endpoint.Endpoint) error {
	if err := r.cfg.Words.Clear(e.ID); err != nil {
		return err
	}
	row := e.Row()
	if err := r.release(row.Slot, row.SlotGroup); err != nil {
		return err
	}
	e.HoldSlot(0, "")
	return nil
}

// release releases a slot. Slot 0 needs no release, because nobody holds it.
func (r *Regenerator) release(slot uint32, group string) error {
	if slot == 0 {
		return nil
	}
	return r.cfg.Slots.Release(slot, group)
}

// Adopt takes over the policy slot that an earlier agent left in force for a restored
// endpoint. Call it for all restored endpoints before Start. If the slot holds no policy,
// everything is denied; the endpoint then leaves the slot, so that everything stays
// denied when another endpoint gets this slot.
func (r *Regenerator) Adopt(e *endpoint.Endpoint) error {
	row := e.Row()
	group := row.PolicyGroup()
	slot, _, err := r.cfg.Words.Policy(e.ID)
	if err == nil && slot != 0 {
		if err = r.cfg.Slots.Adopt(slot, group); err == nil {
			e.HoldSlot(slot, group)
		} else {
			err = errors.Join(err, r.cfg.Words.SetPolicy(e.ID, 0, r.cfg.Words.NextRevision()))
		}
	}
	if err != nil {
		err = fmt.Errorf("adopting the policy in force of endpoint %d: %w", e.ID, err)
	}
	if macErr := r.cfg.Words.AdoptMAC(e.ID, row.MAC); macErr != nil {
		err = errors.Join(err, fmt.Errorf("adopting the MAC of endpoint %d: %w", e.ID, macErr))
	}
	return err
}

func eachAddr(l regeneration.Layout, f func(netip.Addr) error) error {
	for _, a := range l.Addrs() {
		if err := f(a); err != nil {
			return err
		}
	}
	return nil
}
