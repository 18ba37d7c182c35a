package fqdn

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/proxy/wire"
)

// maxLearned limits the sets that follow from DNS answers. Each adds lines to policy maps.
const maxLearned = 2048

// unusedSweeps is the number of sweeps in a row after which a selector or a set is withdrawn.
// One is too few, because a selector comes before its policy and a set before its address.
const unusedSweeps = 2

// set holds one reference on each of its identities.
type set struct {
	types.NameSet
	idle int // sweeps that found it unused
}

func keyOf(selectors []types.NameMatch) string { return fmt.Sprint(selectors) }

// current returns the selectors, sorted.
func (m *Manager) current() []types.NameMatch {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Sorted(maps.Keys(m.selectors))
}

// foreseen returns sets by keyOf: each selector alone, each with the patterns that cover it,
// the patterns that overlap, and the set of each known address.
func foreseen(selectors []types.NameMatch, known []wire.Name) map[string][]types.NameMatch {
	out := map[string][]types.NameMatch{}
	add := func(set ...types.NameMatch) {
		slices.Sort(set)
		if set = slices.Compact(set); len(set) > 0 && len(out) < 2*len(selectors)+maxLearned {
			out[keyOf(set)] = set
		}
	}
	patterns := slices.DeleteFunc(slices.Clone(selectors), func(s types.NameMatch) bool { return !s.IsPattern() })
	for _, s := range selectors {
		add(s)
		add(append(types.Selecting(patterns, s.Example()), s)...)
	}
	for _, name := range commonNames(patterns) {
		add(types.Selecting(patterns, name)...)
	}
	type view struct {
		client string // empty: a pod that shares all answers
		addr   netip.Addr
	}
	sets, namespaces := map[view][]types.NameMatch{}, map[view]string{}
	for _, n := range known {
		found := types.Selecting(patterns, n.Name)
		if i, exact := slices.BinarySearch(selectors, types.NameMatch(n.Name)); exact && !selectors[i].IsPattern() {
			found = append(found, selectors[i])
		}
		for _, v := range []view{{"", n.Addr}, {n.Client, n.Addr}} {
			sets[v] = append(sets[v], found...)
			namespaces[v], _, _ = strings.Cut(n.Client, "/")
		}
	}
	// The order is fixed, so that a namespace at its limit gets the same sets each time.
	added := map[string]int{}
	for _, v := range slices.SortedFunc(maps.Keys(sets), func(a, b view) int { return cmp.Or(a.addr.Compare(b.addr), cmp.Compare(a.client, b.client)) }) {
		if namespace, before := namespaces[v], len(out); namespace == "" || added[namespace] < maxLearned/4 {
			add(sets[v]...)
			added[namespace] += len(out) - before
		}
	}
	return out
}

// commonNames returns a name for each pair of patterns that overlap in part, and may have some for other pairs.
func commonNames(patterns []types.NameMatch) (names []string) {
	for _, p := range patterns {
		if p.IsSuffix() {
			continue
		}
		for _, other := range patterns {
			if other == p || other == types.AnyName {
				continue
			}
			if name, found := p.CommonName(other); found {
				names = append(names, name)
			}
		}
	}
	return names
}

// acquire gives identities to those of the sets that have none, and returns when all policy
// maps know them.
func (m *Manager) acquire(ctx context.Context, sets map[string][]types.NameMatch) error {
	var missing []string
	var asked []labels.LabelArray
	m.mu.Lock()
	for _, key := range slices.Sorted(maps.Keys(sets)) {
		if s := m.sets[key]; s != nil {
			s.idle = 0
			continue
		}
		missing = append(missing, key)
		asked = append(asked, types.NameLabels(netip.IPv4Unspecified(), sets[key]), types.NameLabels(netip.IPv6Unspecified(), sets[key]))
	}
	m.mu.Unlock()
	if missing == nil {
		return nil
	}
	results, err := m.ids.AcquireAll(ctx, asked)
	if err != nil {
		return fmt.Errorf("acquiring identities: %w", err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for i, key := range missing {
		var ids []identity.NumericIdentity
		for _, r := range results[2*i : 2*i+2] {
			if err = cmp.Or(err, r.Err); r.Err == nil {
				ids = append(ids, r.Identity.ID)
			}
		}
		if len(ids) < 2 || m.sets[key] != nil { // another call was faster
			m.ids.Release(ids...)
			continue
		}
		m.sets[key] = &set{NameSet: types.NameSet{Selectors: sets[key], IPv4: ids[0], IPv6: ids[1]}}
	}
	return err
}

// knows reports whether all the selectors are current. The caller holds mu.
func (m *Manager) knows(selectors []types.NameMatch) bool {
	return !slices.ContainsFunc(selectors, func(s types.NameMatch) bool { _, ok := m.selectors[s]; return !ok })
}

// Sets returns the sets that the proxy may use, sorted. They must not be changed.
func (m *Manager) Sets() (out []types.NameSet) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, s := range m.sets {
		if s.idle < unusedSweeps && m.knows(s.Selectors) {
			out = append(out, s.NameSet)
		}
	}
	slices.SortFunc(out, func(a, b types.NameSet) int { return slices.Compare(a.Selectors, b.Selectors) })
	return out
}

// Want adds a set to Sets, and returns when all policy maps know its identities. It fails for
// a selector that no policy has, and if there are too many sets.
func (m *Manager) Want(ctx context.Context, selectors []types.NameMatch) (types.NameSet, error) {
	selectors = slices.Compact(slices.Sorted(slices.Values(selectors)))
	key := keyOf(selectors)
	m.mu.Lock()
	known, full := m.knows(selectors), m.sets[key] == nil && len(m.sets) >= 2*len(m.selectors)+maxLearned
	m.mu.Unlock()
	if !known || len(selectors) == 0 {
		return types.NameSet{}, fmt.Errorf("the policies do not have all of the selectors %s", key)
	}
	err := fmt.Errorf("addresses match more than %d combinations of selectors", maxLearned)
	if !full {
		err = m.acquire(ctx, map[string][]types.NameMatch{key: selectors})
	}
	if err != nil {
		m.report(err)
		return types.NameSet{}, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return cmp.Or(m.sets[key], &set{}).NameSet, nil
}

// SelectorsOf returns the selectors of an identity, sorted; nil if it is not one of names.
func (m *Manager) SelectorsOf(id identity.NumericIdentity) (out []types.NameMatch) {
	for _, l := range m.ids.Held(id) {
		if l.Source == labels.SourceFQDN {
			out = append(out, types.NameMatch(l.Key))
		}
	}
	return out
}

// sweep withdraws unused selectors and sets from the proxy, and releases the sets that an
// earlier sweep has withdrawn.
func (m *Manager) sweep() error {
	m.mu.Lock()
	skip := len(m.sets)+len(m.selectors) == 0 || m.pending != nil
	m.mu.Unlock()
	if skip {
		return nil
	}
	inUse, err := m.NamesInUse()
	if err != nil {
		return fmt.Errorf("reading the identities in use: %w", err)
	}
	_, policies := m.policies.Policies()
	inForce := types.NameSelectors(policies)
	m.mu.Lock()
	defer m.mu.Unlock()
	for s := range m.selectors {
		if _, used := slices.BinarySearch(inForce, s); used {
			m.selectors[s] = 0
		} else if m.selectors[s]++; m.selectors[s] == unusedSweeps {
			delete(m.selectors, s)
			m.request()
		}
	}
	ahead := foreseen(slices.Sorted(maps.Keys(m.selectors)), nil)
	for key, s := range m.sets {
		switch s.idle++; {
		case ahead[key] != nil || inUse[s.IPv4] || inUse[s.IPv6]:
			s.idle = 0
		case s.idle == unusedSweeps:
			m.request()
		case s.idle > unusedSweeps:
			delete(m.sets, key)
			m.ids.Release(s.IPv4, s.IPv6)
		}
	}
	return nil
}
