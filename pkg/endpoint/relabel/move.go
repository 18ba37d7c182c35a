package relabel

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/repository"
)

// move gives all pods the identities of a filter.
func (m *Mover) move(ctx context.Context, f *labels.Filter) error {
	m.moving.Lock()
	defer m.moving.Unlock()
	ctx, cancel := context.WithTimeout(ctx, moveTimeout)
	defer cancel()
	if err := m.settle(ctx); err != nil {
		return err
	}
	var changes []change
	for _, row := range m.cfg.Endpoints.Rows() {
		if to, _ := f.Split(m.cfg.Local.All(row)); len(row.Labels) > 0 && !to.Equal(row.Labels) {
			changes = append(changes, change{row.Addrs(), row.Labels, to})
		}
	}
	m.cfg.Remote.Preview(f, func(addrs []netip.Addr, from, to labels.LabelArray) {
		// A pod without an identity number has no ports to keep, and must not block the move.
		if slices.ContainsFunc(addrs, func(a netip.Addr) bool { _, ok := m.cfg.Policies.Index().Pod(a); return ok }) {
			changes = append(changes, change{addrs, from, to})
		}
	})
	if err := m.announce(ctx, changes); err != nil {
		return err
	}
	if err := m.settle(ctx); err != nil {
		return err
	}
	m.cfg.Local.Refilter(f, m.cfg.Endpoints.List)
	m.cfg.Remote.Refilter(f)
	if err := m.settle(ctx); err != nil {
		return err
	}
	if err := m.cfg.Addresses.Refused(); err != nil { // an address may still have its old identity
		return err
	}
	return m.announce(ctx, nil)
}

// settle waits until the kernel has the present labels, addresses and policies.
func (m *Mover) settle(ctx context.Context) error {
	for _, e := range m.cfg.Endpoints.List() {
		revision := e.Row().LabelRevision
		row, err := e.Wait(ctx, func(r *endpoint.Row) bool { return !r.State.Alive() || !r.Restored && r.LabelsInForce >= revision })
		if err != nil && !errors.Is(err, endpoint.ErrNotAlive) {
			return fmt.Errorf("%s is not built with its labels (%s): %w", row.Who(), row.Reason, err)
		}
	}
	if err := m.cfg.Addresses.WaitSynced(ctx); err != nil {
		return err
	}
	if err := m.cfg.Ports.Tell(ctx); err != nil {
		return err
	}
	return m.cfg.Endpoints.WaitForPolicyRevision(ctx, m.cfg.Policies.Revision())
}

// change is the old and the new identity of a pod.
type change struct {
	addrs    []netip.Addr
	from, to labels.LabelArray
}

// announce makes the policy know both identities of each change, and releases those of the
// last call.
func (m *Mover) announce(ctx context.Context, changes []change) error {
	var sets []labels.LabelArray
	for _, c := range changes {
		sets = append(sets, c.from, c.to)
	}
	results, err := m.cfg.Identities.AcquireAll(ctx, sets)
	var ids []identity.NumericIdentity
	for _, r := range results {
		if r.Err != nil {
			err = r.Err
			continue
		}
		ids = append(ids, r.Identity.ID)
	}
	if err != nil {
		m.cfg.Identities.Release(ids...)
		return err
	}
	moves := map[netip.Addr]repository.Move{}
	for i, c := range changes {
		for _, a := range c.addrs {
			moves[a] = repository.Move{From: ids[2*i], To: ids[2*i+1]}
		}
	}
	m.cfg.Policies.SetMoves(moves)
	m.cfg.Identities.Release(m.held...)
	m.held = ids
	return nil
}

// Restore calls restore, which registers the endpoints of the survey. It makes sure that
// their first builds know every identity that packets still carry, with its named ports.
func (m *Mover) Restore(ctx context.Context, restore func()) {
	changes := m.interrupted()
	restore()
	if !m.Restored() {
		return
	}
	pods := map[netip.Addr]policy.Pod{}
	for _, row := range m.cfg.Endpoints.Rows() {
		for _, a := range row.Addrs() {
			if row.Identity != 0 {
				pods[a] = policy.Pod{Identity: row.Identity, NamedPorts: row.NamedPorts}
			}
		}
	}
	m.cfg.Policies.AddPods(pods)
	ctx, cancel := context.WithTimeout(ctx, moveTimeout)
	defer cancel()
	if err := errors.Join(m.announce(ctx, changes), m.cfg.Addresses.WaitSynced(ctx)); err != nil {
		m.cfg.Logger.Warn("Endpoints are built although the policy does not know all former identities", "error", err)
	}
}

// interrupted returns the changes that the last agent did not finish. A record that has no
// number for its new labels yet gets its old identity back.
func (m *Mover) interrupted() (changes []change) {
	for i := range m.cfg.Found.Records {
		r := &m.cfg.Found.Records[i]
		all := r.Labels.With(r.InfoLabels...)
		for _, a := range r.Addrs() {
			id := m.cfg.Found.IdentityAt(a) // the last place that a change reaches
			former := m.cfg.Identities.Held(id)
			switch {
			case id == r.Identity || len(former) == 0 || !m.cfg.Filter.Fits(former, all):
			case r.Identity == 0:
				r.Identity = id
				r.Labels, r.InfoLabels = m.cfg.Filter.Keeping(former).Split(all)
			default:
				changes = append(changes, change{r.Addrs(), former, r.Labels})
			}
		}
	}
	return changes
}
