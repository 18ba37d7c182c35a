package ipam

import (
	"crypto/rand"
	"errors"
	"fmt"
	"net/netip"
	"time"
)

// Restore makes sure that an owner from before the restart still has these addresses, at
// most one of each family, and confirms its lease. If the file has no such lease, Restore
// makes one in the pool that contains the addresses. Errors: ErrInUse names the other
// owner, ErrNotInPool.
func (m *IPAM) Restore(owner, pod string, addrs ...netip.Addr) (Lease, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for i := range addrs {
		addrs[i] = addrs[i].Unmap()
		if l := m.byAddr[addrs[i]]; l != nil && l.Owner != owner {
			return Lease{}, fmt.Errorf("restore %s of %s: %w by %s", addrs[i], owner, ErrInUse, l.Owner)
		}
	}
	if l := m.byOwner[owner]; l != nil && sameAddrs(l.Addrs(), addrs) {
		if l.Expires.IsZero() && !m.unsaved {
			return *l, nil
		}
		l.Expires, l.Confirmed = time.Time{}, true
		return *l, m.save()
	} else if l != nil {
		m.drop(l) // the endpoint's record is newer
	}
	if len(addrs) == 0 {
		return Lease{}, fmt.Errorf("restore %s: no addresses", owner)
	}
	name := m.poolOf(addrs[0])
	p, err := m.plan(Request{Owner: owner, Pool: name, Requested: addrs, IPv4: addrs[0].Is4(), IPv6: addrs[0].Is6()})
	if name == "" {
		err = fmt.Errorf("address %s %w %s", addrs[0], ErrNotInPool, m.poolNames())
	}
	l := &Lease{ID: rand.Text(), Owner: owner, Pod: pod, Pool: name, Confirmed: true}
	if err == nil {
		err = m.take(l, p)
	}
	if err != nil {
		return Lease{}, errors.Join(fmt.Errorf("restore %s of %s: %w", join(addrs), owner, err), m.save())
	}
	m.insert(l)
	return *l, m.save()
}

// ReleaseLeftOver releases the confirmed leases that have no address in use. Their endpoints were
// deleted by an agent that did not write the file any more.
func (m *IPAM) ReleaseLeftOver(inUse map[netip.Addr]bool) (err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, l := range m.leases {
		if l.Confirmed && !inUse[l.IPv4] && !inUse[l.IPv6] {
			m.log.Info("The lease of a deleted endpoint is released", "owner", l.Owner, "addresses", join(l.Addrs()))
			err = m.release(l) // each call writes the whole file
		}
	}
	return err
}
