package fqdn

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/proxy/wire"
)

// View shows the selectors and the proxy's table to people.
type View struct {
	Selectors []Selector // of the policies in force, sorted
	Records   []Record   // sorted by name and address
}

// Selector is a name or pattern with its users and its effect.
type Selector struct {
	Match      types.NameMatch
	Policies   []types.Resource
	Identities []identity.NumericIdentity // of all sets that have it
	Addresses  int                        // that it selects now
}

// Record is an address of a name, with the selectors of its identity.
type Record struct {
	wire.Name
	Selectors []types.NameMatch
}

const viewTimeout = 5 * time.Second

// View asks the proxy for its table. It fails if a running proxy does not answer.
func (m *Manager) View(ctx context.Context) (v View, err error) {
	ctx, cancel := context.WithTimeout(ctx, viewTimeout)
	defer cancel()
	names, err := m.Names(ctx)
	if err != nil {
		return v, fmt.Errorf("asking the DNS proxy for its names: %w", err)
	}
	type selected struct {
		by   types.NameMatch
		addr netip.Addr
	}
	addresses, seen := map[types.NameMatch]int{}, map[selected]bool{}
	for _, n := range names {
		r := Record{n, m.SelectorsOf(identity.NumericIdentity(n.Identity))}
		v.Records = append(v.Records, r)
		for _, s := range r.Selectors {
			if key := (selected{s, n.Addr}); !seen[key] {
				addresses[s], seen[key] = addresses[s]+1, true
			}
		}
	}
	slices.SortFunc(v.Records, func(a, b Record) int {
		return cmp.Or(cmp.Compare(a.Name.Name, b.Name.Name), a.Addr.Compare(b.Addr), cmp.Compare(a.Client, b.Client), a.Server.Compare(b.Server))
	})
	ids := map[types.NameMatch][]identity.NumericIdentity{}
	for _, set := range m.Sets() {
		for _, s := range set.Selectors {
			ids[s] = append(ids[s], set.IPv4, set.IPv6)
		}
	}
	users := map[types.NameMatch][]types.Resource{}
	_, policies := m.policies.Policies()
	for i, p := range policies {
		for _, s := range types.NameSelectors(policies[i : i+1]) {
			users[s] = append(users[s], p.Resource)
		}
	}
	for _, s := range types.NameSelectors(policies) {
		v.Selectors = append(v.Selectors, Selector{s, slices.Compact(users[s]), ids[s], addresses[s]})
	}
	return v, nil
}
