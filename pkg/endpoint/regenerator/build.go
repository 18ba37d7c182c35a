package regenerator

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"

	"github.com/weirnet/weir/pkg/datapath/upkeep"
	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/endpoint/regeneration"
	"github.com/weirnet/weir/pkg/identity"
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

	maps     *endpoint.MapWriter
	programs Programs
	adopted  bool         // see regeneration.PlanInput
	refused  error        // why the new programs could not be loaded while the former ones keep running
	exposed  bool         // the endpoint map has the prefix identities of this build
	prepared func() error // waits for the work that must be done before the pod is exposed; nil: there is none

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
	if err := w.routeEgress(ctx); err != nil {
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
		Layout: new(w.row.Desired()), PrefixIdentities: w.row.PrefixIdentities, Slot: w.maps.Slot, SlotGroup: w.maps.Group, KernelRevision: w.maps.Revision, KernelSettings: w.row.Settings,
		RealizedPolicy: w.resolved.Entries, PolicyRevision: w.resolved.Revision, Degraded: w.maps.Degraded,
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
	if w.maps.Slot == 0 {
		out.RealizedPolicy = nil
	}
	return out, nil
}

// prepare computes, without touching the kernel, what has to be done.
func (w *work) prepare(ctx context.Context) (steps []regeneration.Step, err error) {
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
func (w *work) plan() (steps []regeneration.Step, err error) {
	for i, a := range []netip.Addr{w.row.IPv4, w.row.IPv6} {
		if a.IsValid() {
			w.prefixes[i] = w.r.cfg.Addresses.PrefixIdentity(a)
		}
	}
	if w.maps, err = w.e.NewMapWriter(w.row, w.r.cfg.Slots, w.r.cfg.Words, w.r.cfg.Endpoints); err != nil {
		return nil, err
	}
	w.adopted = w.row.Restored && w.r.cfg.Datapath.Current(w.row.Desired())
	return regeneration.Plan(regeneration.PlanInput{
		Level: w.level, Realized: w.row.Layout, Desired: w.row.Desired(), Adopted: w.adopted,
		PolicyDiffers:         w.policyDiffers(),
		PrefixIdentityDiffers: w.row.PrefixIdentities != w.prefixes,
		Redirects:             len(w.resolved.derive().sets()),
		Names:                 len(w.resolved.Names),
	}), nil
}

// policyDiffers reports whether the endpoint needs another slot or other contents. A slot
// that was shared with a former group is left even if the contents are equal, because the
// others may change it later.
func (w *work) policyDiffers() bool {
	if w.resolved.Keep != "" {
		return w.maps.FlagsDiffer()
	}
	return w.maps.FlagsDiffer() || w.row.Degraded != "" || w.row.SlotGroup != w.row.PolicyGroup() || !maps.Equal(w.row.RealizedPolicy, w.resolved.Entries)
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

// routeEgress comes before the steps, because a new policy may admit a destination that needs its egress
// address. After a failure a new pod stays without network, but a running one still gets its policy.
func (w *work) routeEgress(ctx context.Context) error {
	if w.r.cfg.Egress == nil {
		return nil
	}
	if err := w.r.cfg.Egress.Route(ctx, w.row); err != nil && w.fresh() {
		return fmt.Errorf("routing endpoint %d to its egress gateway: %w", w.row.ID, err)
	}
	return nil
}

// carryOut runs the steps. If the new programs cannot be loaded but former ones run on
// the link, the former ones keep running. The new policy is put into force in any case,
// because all programs read it from the same maps.
func (w *work) carryOut(ctx context.Context, steps []regeneration.Step) error {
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
func (w *work) pass(ctx context.Context, s regeneration.Step) error {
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
		err = w.r.cfg.Redirects.Prepare(ctx, w.resolved.derive().sets())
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
	if w.fresh() && !w.row.Running {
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

// swap puts the policy into force. A small change may be written in place into the slot in force,
// but not in a build with steps after the swap: they could fail, and then the old policy is needed again.
func (w *work) swap() error {
	w.onUndo(func(context.Context) error { return w.maps.UndoPolicy() })
	if w.resolved.Keep != "" {
		return w.maps.WriteFlags()
	}
	inPlace := w.programs == nil && !w.adopted && w.refused == nil && w.row.PrefixIdentities == w.prefixes
	written, err := w.maps.WritePolicy(w.resolved.Entries, w.resolved.derive().lines(), w.resolved.Version, inPlace)
	if err != nil {
		return err
	}
	w.resolved.Entries, w.resolved.Derived = written, nil
	w.finish = append(w.finish, w.maps.ReleaseFormerSlot)
	if w.row.Enforces() && w.row.KernelSettings.Enforcement != w.row.Enforcement {
		w.finish = append(w.finish, func() error { return w.r.cfg.Connector.Mark(w.row) })
	}
	return nil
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
	if err := w.maps.WriteAddresses(l, w.prefixes); err != nil {
		return err
	}
	w.publishToIPCache(l)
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
		defer w.publishToIPCache(*old)
		return w.maps.WriteAddresses(*old, w.row.PrefixIdentities)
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

func (w *work) publishToIPCache(l regeneration.Layout) {
	for _, a := range l.Addrs() {
		w.r.cfg.Addresses.Publish(a, owner(l.ID), l.Identity)
	}
}
