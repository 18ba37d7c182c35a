package podnames

import (
	"maps"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/policy/types"
)

// maxRequested limits the sets that one namespace makes the agent number. The agent has room for 2,048.
const maxRequested = 512

// sets are the numbered sets of selectors, and the requests for more.
type sets struct {
	selectors  []types.NameMatch // sorted
	patterns   []types.NameMatch
	byKey      map[string]types.NameSet
	byIdentity map[uint32][]types.NameMatch

	requested map[string]map[string]uint32 // time of the last request, by namespace and key
	sent      map[string]bool              // results of Want since the last sweep, by key
}

// replace reports whether the selectors have changed, and whether a set has lost its numbers.
func (s *sets) replace(all []types.NameSet) (reselect, renumber bool) {
	old := *s
	s.selectors = nil
	s.byKey = map[string]types.NameSet{}
	s.byIdentity = map[uint32][]types.NameMatch{}

	for _, set := range all {
		key := keyOf(set.Selectors)
		s.byKey[key] = set
		s.byIdentity[uint32(set.IPv4)], s.byIdentity[uint32(set.IPv6)] = set.Selectors, set.Selectors
		s.selectors = append(s.selectors, set.Selectors...)
		delete(s.sent, key)
	}
	delete(s.byIdentity, 0)
	s.selectors = sortedSet(s.selectors)
	s.patterns = slices.DeleteFunc(slices.Clone(s.selectors), func(m types.NameMatch) bool { return !m.IsPattern() })

	for key, set := range old.byKey {
		renumber = renumber || s.byKey[key].IPv4 != set.IPv4 || s.byKey[key].IPv6 != set.IPv6
	}
	return !slices.Equal(s.selectors, old.selectors), renumber
}

// matching returns the selectors of a record, sorted.
func (s *sets) matching(r *record) []types.NameMatch {
	found := types.Selecting(s.patterns, r.Names...)
	for _, name := range r.Names {
		if m := types.NameMatch(name); contains(s.selectors, m) && (r.Unnamed || !m.IsPattern()) { // a name may contain a star
			found = append(found, m)
		}
	}
	return sortedSet(found)
}

// bestSubset returns the numbered subset that has most of the pod's own selectors.
func (s *sets) bestSubset(selectors []types.NameMatch, c *client) (best types.NameSet) {
	most := 0
	for _, set := range s.byKey {
		if !containsAll(selectors, set.Selectors) {
			continue
		}

		score := len(set.Selectors)
		for _, m := range set.Selectors {
			if contains(c.Selectors, m) {
				score += len(selectors)
			}
		}
		if score > most {
			best, most = set, score
		}
	}
	return best
}

// charge reports whether a namespace may request a set.
func (s *sets) charge(namespace, key string, now uint32) bool {
	if s.requested[namespace] == nil {
		s.requested[namespace] = map[string]uint32{}
	}
	keys := s.requested[namespace]
	if _, known := keys[key]; !known && len(keys) >= maxRequested {
		return false
	}
	keys[key] = now
	return true
}

// sweep forgets the requests for sets that the agent has released or never made.
func (s *sets) sweep(now uint32) {
	clear(s.sent)
	for namespace, keys := range s.requested {
		maps.DeleteFunc(keys, func(key string, last uint32) bool { return now > last+grace && s.byKey[key].Selectors == nil })
		if len(keys) == 0 {
			delete(s.requested, namespace)
		}
	}
}

func sortedSet(selectors []types.NameMatch) []types.NameMatch {
	slices.Sort(selectors)
	return slices.Compact(selectors)
}

func containsAll(sorted, wanted []types.NameMatch) bool {
	return !slices.ContainsFunc(wanted, func(s types.NameMatch) bool { return !contains(sorted, s) })
}

func keyOf(sorted []types.NameMatch) string {
	var key strings.Builder
	for _, m := range sorted {
		key.WriteString(string(m))
		key.WriteByte(' ')
	}
	return key.String()
}
