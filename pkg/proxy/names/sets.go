package names

import (
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/policy/types"
)

// selectors finds the selectors of a name.
type selectors struct {
	all      map[types.NameMatch]bool
	patterns []types.NameMatch
}

func (s *selectors) add(m types.NameMatch) {
	if s.all == nil {
		s.all = map[types.NameMatch]bool{}
	}
	if !s.all[m] && m.IsPattern() {
		s.patterns = append(s.patterns, m)
	}
	s.all[m] = true
}

func (s selectors) without(other selectors) (rest selectors) {
	for m := range s.all {
		if !other.all[m] {
			rest.add(m)
		}
	}
	return rest
}

func (s selectors) matching(name string) (found []types.NameMatch) {
	if m := types.NameMatch(name); s.all[m] && !m.IsPattern() { // a name may contain a star
		found = append(found, m)
	}
	for _, m := range s.patterns {
		if m.Matches(name) {
			found = append(found, m)
		}
	}
	return found
}

// sets are the numbered sets of a policy.
type sets struct {
	selectors
	byKey      map[string]types.NameSet
	byIdentity map[uint32]types.NameSet
}

func newSets(all []types.NameSet) sets {
	s := sets{byKey: map[string]types.NameSet{}, byIdentity: map[uint32]types.NameSet{}}
	for _, set := range all {
		s.byKey[keyOf(slices.Sorted(slices.Values(set.Selectors)))] = set
		s.byIdentity[uint32(set.IPv4)], s.byIdentity[uint32(set.IPv6)] = set, set
		for _, m := range set.Selectors {
			s.add(m)
		}
	}
	delete(s.byIdentity, 0)
	return s
}

// includes reports whether s has every set of other, with the same numbers.
func (s sets) includes(other sets) bool {
	for key, set := range other.byKey {
		if s.byKey[key].IPv4 != set.IPv4 || s.byKey[key].IPv6 != set.IPv6 {
			return false
		}
	}
	return true
}

func keyOf(sorted []types.NameMatch) string {
	var key strings.Builder
	for _, m := range sorted {
		key.WriteString(string(m))
		key.WriteByte(' ')
	}
	return key.String()
}
