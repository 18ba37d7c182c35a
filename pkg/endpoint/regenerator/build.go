package regenerator

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"

	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/endpoint/plan"
	"github.com/weirnet/weir/pkg/endpoint/regeneration"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/maps/lxcmap"
	"github.com/weirnet/weir/pkg/maps/policymap"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/upkeep"
)

// errStale ends a build whose labels have changed meanwhile; another build follows.
var errStale = errors.New("labels changed during the build")

// work is one running build.
type work struct {
	r        *Regenerator
	e        *endpoint.Endpoint
	row      *endpoint.Row // the snapshot that the build works on
	level    regeneration.Level
	resolved Resolved
	prefixes [2]identity.NumericIdentity

	slot, revision uint32
	group          string // under which the slot is held
	degraded       string
	flags          lxcmap.Flags // that the kernel had before
	programs       Programs
	adopted        bool         // see plan.Input
	refused        error        // why the new programs could not be loaded while the former ones keep running
	exposed        bool         // the endpoint map has the prefix identities of this build
	prepared       func() error // waits for the work that must be done before the pod is exposed; nil: there is none

	undo   []func(context.Context) error // of the steps done so far
	finish []func() error                // once the build has succeeded
}

// run passes the stations from policy.resolve to expose. On an error everything
// that it did is undone.
func (w *work) run(ctx context.Context) (endpoint.Realized, error) {
	var out endpoint.Realized
	steps, err := w.prepare(ctx)
	if err != nil {
		return out, err
	}
	if err := w.carryOut(ctx, steps); err != nil {
		return out, w.revert(err)
	}
	for _, f := range w.finish {
		if err := f(); err != nil {
			w.e.Note(endpoint.TopicBPF, endpoint.SeverityWarning, "after the build: %v", err)
		}
	}
	out = endpoint.Realized{
		Layout: new(w.row.Desired()), PrefixIdentities: w.row.PrefixIdentities, Slot: w.slot, SlotGroup: w.group, KernelRevision: w.revision, KernelSettings: w.row.Settings,
		RealizedPolicy: w.resolved.Entries, PolicyRevision: w.resolved.Revision, Degraded: w.degraded,
	}
	if w.refused != nil {
		out.Refused = w.refused.Error()
	}
	if w.exposed || w.refused == nil { // else the former ones are still there
		out.PrefixIdentities = w.prefixes
	}
	if w.resolved.Keep != "" {
		out.RealizedPolicy, out.Degraded = w.row.RealizedPolicy, w.row.Degraded
		if w.row.Built() {
			out.KernelSettings.Enforcement = w.row.KernelSettings.Enforcement
		}
	}
	if w.slot == 0 {
		out.RealizedPolicy = nil
	}
	return out, nil
}

// prepare computes, without touching the kernel, what has to be done.
func (w *work) prepare(ctx context.Context) (steps []plan.Step, err error) {
	err = w.e.Pass(regeneration.StationPolicyResolve, "", func() (err error) {
		w.resolved, err = w.r.cfg.Policy.Resolve(ctx, w.row)
		return err
	})
	if err == nil {
		err = w.mayKeep()
	}
	if err != nil {
		return nil, fmt.Errorf("resolving the policy of endpoint %d: %w", w.row.ID, err)
	}
	if w.stale() {
		return nil, errStale
	}
	err = w.e.Pass(regeneration.StationPlan, "", func() (err error) { steps, err = w.plan(); return err })
	return steps, err
}

// plan compares the kernel's state of the endpoint with the wanted one.
func (w *work) plan() (steps []plan.Step, err error) {
	for i, a := range []netip.Addr{w.row.IPv4, w.row.IPv6} {
		if a.IsValid() {
			w.prefixes[i] = w.r.cfg.Addresses.PrefixIdentity(a)
		}
	}
	if w.flags, err = w.r.cfg.Words.Flags(w.row.ID); err != nil {
		return nil, err
	}
	w.slot, w.group, w.revision = w.row.Slot, w.row.SlotGroup, w.row.KernelRevision
	w.adopted = w.row.Restored && w.r.cfg.Datapath.Current(w.row.Desired())
	return plan.Build(plan.Input{
		Level: w.level, Realized: w.row.Layout, Desired: w.row.Desired(), Adopted: w.adopted,
		PolicyDiffers:         w.policyDiffers(),
		PrefixIdentityDiffers: w.row.PrefixIdentities != w.prefixes,
		Redirects:             len(w.r.derive(w.resolved.Entries).sets()),
		Names:                 len(w.resolved.Names),
	}), nil
}

// policyDiffers reports whether the endpoint needs another slot or other contents. A slot
// that was shared with a former group is left even if the contents are equal, because the
// others may change it later.
func (w *work) policyDiffers() bool {
	if w.resolved.Keep != "" {
		return w.flagsDiffer()
	}
	return w.flagsDiffer() || w.row.Degraded != "" || w.row.SlotGroup != w.row.PolicyGroup() || !maps.Equal(w.row.RealizedPolicy, w.resolved.Entries)
}

// mayKeep refuses a build if the policy is not known and the kernel has no policy for
// this identity yet.
func (w *work) mayKeep() error {
	switch {
	case w.resolved.Keep == "":
		return nil
	case w.fresh():
		return fmt.Errorf("the endpoint stays without network: %s", w.resolved.Keep)
	case w.row.Layout != nil && w.row.Layout.Identity != w.row.Identity:
		return fmt.Errorf("the endpoint keeps its former identity and policy: %s", w.resolved.Keep)
	case w.row.Layout == nil && w.row.Slot != 0 && w.row.SlotGroup != w.row.PolicyGroup():
		return fmt.Errorf("the endpoint keeps the identity, named ports and mode of the policy in force: %s", w.resolved.Keep)
	}
	return nil
}

// carryOut runs the steps. If the new programs cannot be loaded but former ones run on
// the link, the former ones keep running. The new policy is put into force in any case,
// because all programs read it from the same maps.
func (w *work) carryOut(ctx context.Context, steps []plan.Step) error {
	for _, s := range steps {
		if w.refused != nil && !w.goesWithoutPrograms(s.Station) {
			continue
		}
		err := w.pass(ctx, s)
		if err != nil && s.Station == regeneration.StationLoad && w.formerRun(ctx, err) {
			w.refused, err = err, nil
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// formerRun reports whether the former programs are still on the endpoint's link, so that
// they can keep running after a failed load.
func (w *work) formerRun(ctx context.Context, cause error) bool {
	if errors.Is(cause, errStale) || ctx.Err() != nil || !w.row.Built() && !w.row.Restored {
		return false
	}
	runs, err := w.r.cfg.Datapath.Runs(w.row.Desired())
	if err != nil {
		w.e.Note(endpoint.TopicBPF, endpoint.SeverityWarning, "cannot find out which programs run: %v", err)
	}
	return runs
}

// goesWithoutPrograms reports whether a step may run while the former programs keep
// running: the policy may, and so may map entries that do not contradict these programs.
func (w *work) goesWithoutPrograms(s regeneration.Station) bool {
	return s == regeneration.StationPolicySwap ||
		s == regeneration.StationExpose && (w.row.Layout == nil || *w.row.Layout == w.row.Desired())
}

// fresh reports whether the kernel does not know the endpoint yet.
func (w *work) fresh() bool { return w.row.Layout == nil && !w.row.Restored }

// stale reports whether the labels have changed since the snapshot. A build under the old
// identity, while a new one is being allocated, is never stale.
func (w *work) stale() bool {
	return w.row.State == regeneration.StateRegenerating && w.e.Row().LabelRevision != w.row.LabelRevision
}

// pass runs one step of the plan.
func (w *work) pass(ctx context.Context, s plan.Step) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if w.stale() {
		return errStale
	}
	if err := w.e.Pass(s.Station, s.Reason, func() error { return w.do(ctx, s.Station) }); err != nil {
		return fmt.Errorf("station %s of endpoint %d: %w", s.Station, w.row.ID, err)
	}
	return nil
}

// do does the work of a station.
func (w *work) do(ctx context.Context, station regeneration.Station) (err error) {
	switch station {
	case regeneration.StationRedirect:
		err = w.r.cfg.Redirects.Prepare(ctx, w.r.derive(w.resolved.Entries).sets())
	case regeneration.StationFQDN:
		w.e.RefreshNames(ctx, w.r.cfg.Names, w.resolved.Names)
	case regeneration.StationLoad:
		err = w.load(ctx)
	case regeneration.StationPolicySwap:
		err = w.swap()
	case regeneration.StationAttach:
		err = w.attach(ctx)
	case regeneration.StationExpose:
		err = w.expose(ctx)
	default:
		err = fmt.Errorf("the plan has the station %q, which is not a step of a build", station)
	}
	return err
}

// revert undoes the steps that were done, the last one first.
func (w *work) revert(cause error) error {
	ctx, cancel := context.WithTimeout(context.Background(), undoTimeout)
	defer cancel()
	for i := len(w.undo) - 1; i >= 0; i-- {
		if err := w.undo[i](ctx); err != nil {
			cause = errors.Join(cause, fmt.Errorf("undoing: %w", err))
		}
	}
	return cause
}

func (w *work) onUndo(f func(context.Context) error) { w.undo = append(w.undo, f) }

func (w *work) load(ctx context.Context) error {
	if w.fresh() {
		// Meanwhile, the flows of an earlier owner of the addresses are removed, and the link is configured.
		purged, configured := w.r.cfg.Conntrack.Purge(w.row.Desired().Addrs()), w.r.cfg.Connector.Configure(w.row)
		w.prepared = func() error { return errors.Join(configured(), purged()) }
		w.onUndo(func(context.Context) error { _ = w.prepared(); return nil }) // they must not outlive the build
	}
	p, err := w.r.cfg.Datapath.Load(ctx, w.row.Desired())
	if err != nil {
		return err
	}
	w.programs = p
	w.onUndo(func(context.Context) error { return p.Close() })
	return nil
}

// swap puts the policy into force by one store. Before it returns, the slot is
// complete; after it, live flows are judged again.
func (w *work) swap() error {
	if w.resolved.Keep != "" {
		return w.keep()
	}
	old := w.slot
	slot, fresh, err := w.fill(old)
	if errors.Is(err, policymap.ErrFull) {
		slot, fresh, err = w.fillPart(old, err)
	}
	if err != nil {
		return err
	}
	revision := w.r.cfg.Words.NextRevision()
	if w.flagsDiffer() {
		err = w.r.cfg.Words.SetFlags(w.row.ID, w.row.Settings.Flags())
	}
	if err == nil {
		err = w.r.cfg.Words.SetPolicy(w.row.ID, slot, revision)
	}
	if err != nil {
		// A change in place already counts for the whole group; the retry gives this
		// endpoint its revision.
		w.e.DoubtPolicy()
		return errors.Join(err, w.flagsBack(), w.releaseIf(fresh, slot, w.row.PolicyGroup()))
	}
	w.slot, w.revision, w.group = slot, revision, w.row.PolicyGroup()
	w.onUndo(func(context.Context) error { return w.swapBack(old, slot, fresh) })
	w.finish = append(w.finish, func() error { return w.releaseIf(fresh, old, w.row.SlotGroup) })
	if w.row.Enforces() && w.row.KernelSettings.Enforcement != w.row.Enforcement {
		w.finish = append(w.finish, func() error { return w.r.cfg.Connector.Mark(w.row) })
	}
	return nil
}

// keep leaves slot and revision as they are; only the flags may change.
func (w *work) keep() error {
	if !w.flagsDiffer() {
		return nil
	}
	w.onUndo(func(context.Context) error { return w.flagsBack() })
	return w.r.cfg.Words.SetFlags(w.row.ID, w.row.Settings.Flags())
}

// fill returns a slot with the wanted policy. Fresh means that the endpoint now holds
// this slot in addition to the old one; both may be the same slot, held twice. A small
// change may be written in place into the slot in force, but not in a build with steps
// after the swap: they could fail, and then the old policy is needed again.
func (w *work) fill(old uint32) (slot uint32, fresh bool, err error) {
	want, group := w.r.derive(w.resolved.Entries).lines(), w.row.PolicyGroup()
	if old != 0 && group == w.row.SlotGroup && w.programs == nil && !w.adopted && w.refused == nil && w.row.PrefixIdentities == w.prefixes {
		slot, err = w.r.cfg.Slots.Update(old, group, w.resolved.Version, want)
		if err != nil {
			w.e.DoubtPolicy()
		}
		return slot, slot != old, err
	}
	slot, err = w.r.cfg.Slots.Acquire(group, w.resolved.Version, want)
	return slot, true, err
}

// fillPart does the work of fill for a policy that does not fit. It writes the entries
// that deny first. If not even these fit, it returns slot 0, which denies everything.
func (w *work) fillPart(old uint32, cause error) (slot uint32, fresh bool, err error) {
	var full *policymap.FullError
	if errors.As(cause, &full) && full.What == policymap.Lines {
		fits, left := policy.MapState(w.resolved.Entries).Fit(full.Limit)
		w.resolved.Entries = fits
		if fits != nil {
			w.degraded = fmt.Sprintf("the policy map is full; %d entries that allow traffic are left out: %v", left, cause)
			slot, fresh, cause = w.fill(old)
		}
	}
	switch {
	case errors.Is(cause, policymap.ErrFull):
		slot, fresh = 0, old != 0
		w.degraded = fmt.Sprintf("the policy map is full; everything is denied: %v", cause)
	case cause != nil:
		return 0, false, cause
	}
	w.e.Note(endpoint.TopicPolicy, endpoint.SeverityFailure, "%s", w.degraded)
	return slot, fresh, nil
}

// flagsDiffer reports whether the settings ask for other flags than the kernel had.
func (w *work) flagsDiffer() bool { return w.flags != w.row.Settings.Flags() }

// flagsBack restores the flags from before the build, so that a failed build does not let
// denied traffic through.
func (w *work) flagsBack() error {
	if !w.flagsDiffer() {
		return nil
	}
	return w.r.cfg.Words.SetFlags(w.row.ID, w.flags)
}

func (w *work) swapBack(old, slot uint32, fresh bool) error {
	if err := w.flagsBack(); err != nil {
		return err
	}
	var err error
	if w.row.Built() || w.row.Restored {
		err = w.r.cfg.Words.SetPolicy(w.row.ID, old, w.r.cfg.Words.NextRevision())
	} else {
		err = w.r.cfg.Words.Clear(w.row.ID)
	}
	if err != nil {
		return err // a slot that the kernel still uses must stay
	}
	return w.releaseIf(fresh, slot, w.row.PolicyGroup())
}

func (w *work) releaseIf(fresh bool, slot uint32, group string) error {
	if !fresh {
		return nil
	}
	return w.r.release(slot, group)
}

func (w *work) attach(ctx context.Context) error {
	if w.fresh() {
		if err := w.r.cfg.Words.SetMAC(w.row.ID, w.row.MAC); err != nil {
			return err
		}
	}
	w.onUndo(w.unattach) // also where one of several hooks was attached before the error
	return w.programs.Attach(ctx)
}

// unattach attaches the programs from before the build again. A restored endpoint keeps
// the new ones, because the agent does not have the old ones.
func (w *work) unattach(ctx context.Context) error {
	switch {
	case w.row.Layout != nil:
		p, err := w.r.cfg.Datapath.Load(ctx, *w.row.Layout)
		if err != nil {
			return err
		}
		if err := p.Attach(ctx); err != nil {
			return errors.Join(err, p.Close())
		}
		return nil
	case w.row.Restored:
		return nil
	}
	return w.r.cfg.Datapath.Unload(ctx, w.row.Desired())
}

// expose lets packets reach the pod: the endpoint map comes after the programs,
// the ipcache after the endpoint map, the link and the routes last.
func (w *work) expose(ctx context.Context) error {
	l := w.row.Desired()
	fresh := w.fresh()
	if w.row.Layout == nil && w.row.Restored && !w.adopted {
		w.prepared = w.r.cfg.Connector.Configure(w.row)
	}
	if w.prepared != nil {
		if err := w.prepared(); err != nil {
			return err
		}
	}
	w.onUndo(func(ctx context.Context) error { return w.unexpose(ctx, fresh) })
	for _, a := range l.Addrs() {
		if err := w.r.cfg.Endpoints.Put(a, endpoint.KernelInfo(l, w.prefixOf(a))); err != nil {
			return fmt.Errorf("writing the endpoint map entry of %s: %w", a, err)
		}
		w.r.cfg.Addresses.Publish(a, owner(l.ID), l.Identity)
	}
	var err error
	if w.adopted {
		err = w.r.cfg.Connector.Repair(w.row, &upkeep.Result{}) // not reported: the ADD may have been interrupted
	} else if w.row.Layout == nil {
		err = w.r.cfg.Connector.Connect(ctx, w.row)
	} else if w.row.PrefixIdentities != w.prefixes {
		// The policies of other pods have judged their flows by the former prefix identity.
		err = w.r.cfg.Words.BumpRevisions()
	}
	w.exposed = err == nil
	return err
}

func (w *work) unexpose(ctx context.Context, fresh bool) error {
	l := w.row.Desired()
	if old := w.row.Layout; old != nil {
		var err error
		for i, a := range []netip.Addr{old.IPv4, old.IPv6} {
			if a.IsValid() {
				err = errors.Join(err, w.r.cfg.Endpoints.Put(a, endpoint.KernelInfo(*old, w.row.PrefixIdentities[i])))
				w.r.cfg.Addresses.Publish(a, owner(old.ID), old.Identity)
			}
		}
		return err
	}
	if !fresh {
		return nil // restored: traffic goes on
	}
	err := w.r.cfg.Connector.Disconnect(ctx, l) // first, as in a deletion
	for _, a := range l.Addrs() {
		err = errors.Join(err, w.r.cfg.Endpoints.Delete(a))
		w.r.cfg.Addresses.Withdraw(a, owner(l.ID))
	}
	return err
}

func (w *work) prefixOf(a netip.Addr) identity.NumericIdentity {
	if a == w.row.IPv4 {
		return w.prefixes[0]
	}
	return w.prefixes[1]
}
