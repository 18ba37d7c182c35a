package relabel

import (
	"context"
	"errors"
	"maps"
	"net/netip"

	"github.com/weirnet/weir/pkg/identity/cache"
	"github.com/weirnet/weir/pkg/policy/repository"
)

// Renumber moves the label sets that disagree with the shared store one step towards their
// shared numbers. Call it again while the cache reports a disagreement, and after an error.
func (m *Mover) Renumber(ctx context.Context) error {
	m.moving.Lock()
	defer m.moving.Unlock()
	if len(m.held) > 0 {
		return errors.New("the labels that count for identities are changing")
	}
	ctx, cancel := context.WithTimeout(ctx, moveTimeout)
	defer cancel()
	ids := m.cfg.Identities
	fresh, err := ids.Prepare(ctx)
	if err != nil {
		return err
	}
	defer ids.Release(fresh.Numbers()...)
	all := ids.Former() // of an earlier attempt
	for _, to := range fresh {
		delete(all, to)
	}
	if maps.Copy(all, fresh); len(all) == 0 && !m.unfinished {
		return nil
	}
	ports := map[netip.Addr]repository.Move{}
	for p, move := range m.movers(all) {
		if move.To != 0 {
			ports[p.Addr()] = move
		}
	}
	m.cfg.Policies.SetMoves(ports)
	m.unfinished = true
	if err := m.cfg.Endpoints.WaitForPolicyRevision(ctx, m.cfg.Policies.Revision()); err != nil {
		return err
	}
	if err := ids.Switch(ctx, fresh); err != nil {
		return err
	}
	for _, e := range m.cfg.Endpoints.List() {
		id := e.Row().Identity
		if _, moves := all[id]; moves {
			e.LeaveIdentity(id)
		}
	}
	var prefixes []netip.Prefix
	var addrs []netip.Addr
	for p := range m.movers(all) {
		prefixes, addrs = append(prefixes, p), append(addrs, p.Addr())
	}
	m.cfg.Addresses.Renew(prefixes)
	m.cfg.Ports.Changed(addrs)
	if err := m.settle(ctx); err != nil {
		return err
	}
	m.cfg.Policies.SetMoves(nil)
	m.unfinished = false
	return nil
}

// movers returns the entries of the ipcache whose numbers change.
func (m *Mover) movers(moves cache.Moves) map[netip.Prefix]repository.Move {
	out := map[netip.Prefix]repository.Move{}
	for _, e := range m.cfg.Addresses.Dump() {
		if to, ok := moves[e.Identity]; ok {
			out[e.Prefix] = repository.Move{From: e.Identity, To: to}
		}
	}
	return out
}
