package fqdn

import (
	"context"
	"net/netip"
	"time"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/proxy/wire"
)

// podProxy is a Proxy that keeps the answers of each pod.
type podProxy interface {
	LookupFor(endpoint uint16, addr netip.Addr) (id identity.NumericIdentity, expired time.Time)
	ExpiredNames(context.Context) ([]wire.Name, error)
	CleanNames(context.Context, types.NameMatch) (int, error)
}

// LookupFor returns the identity of the names that an address has for a pod, or 0. If expired is
// not zero, the address lost that identity then. Endpoint 0 stands for any pod.
func (m *Manager) LookupFor(endpoint uint16, addr netip.Addr) (id identity.NumericIdentity, expired time.Time) {
	if p, ok := m.Proxy.(podProxy); ok && endpoint != 0 {
		return p.LookupFor(endpoint, addr)
	}
	id, _ = m.Lookup(addr)
	return id, expired
}

// Expired returns the addresses that have expired lately.
func (m *Manager) Expired(ctx context.Context) ([]wire.Name, error) {
	if p, ok := m.Proxy.(podProxy); ok {
		return p.ExpiredNames(ctx)
	}
	return nil, nil
}

// Clean forgets the answers that have a matching name, and returns the number of their addresses.
func (m *Manager) Clean(ctx context.Context, match types.NameMatch) (int, error) {
	if p, ok := m.Proxy.(podProxy); ok {
		return p.CleanNames(ctx, match)
	}
	return 0, nil
}
