package chartalone

import (
	"slices"
	"strings"
)

// furtherTrials returns those for edits that the deployed rendering of a published chart shows. Its other users
// turn on further branches, with which the same edits may do more. They leave the given values alone.
func (s *solver) furtherTrials(c *change, edits []edit) (trials []*trial) {
	if len(edits) == 0 || slices.Contains(c.units[:], nil) {
		return nil
	}
	s.frozen = leavesOf(datum{content: c.unit().chart.input.Values})
	for _, e := range edits {
		s.frozen = append(s.frozen, c.changedPaths(e)...)
	}

	for _, e := range edits {
		choosesLines := len(e.values) == 0 && c.decides(e)
		skipsEntries := e.kind == action && len(entryFilters(e.piece)) > 0
		if !choosesLines && !skipsEntries {
			continue
		}
		if base := s.attemptOnEither(c, e.side, e.piece, nil); base != nil {
			more, _ := s.variations(c, e, base)
			trials = append(trials, more...)
		}
	}

	// Another rule cannot alter what the edit of a rule allows. But it depends on the pods and directions of its policy.
	if !slices.ContainsFunc(edits, func(e edit) bool { return c.units[e.side].isSubject[e.user] }) {
		return trials
	}
	u := c.units[after]
	for _, p := range u.pieces {
		if p.printed && p.in == u.definition && !s.run(u, nil).ran(p) {
			if t := s.attempt(c.units, nil, goal{u, p}); t != nil && t.distance > 0 {
				trials = append(trials, t)
			}
		}
	}
	return trials
}

// leavesOf returns the dotted paths of the values in a table.
func leavesOf(d datum) (paths []string) {
	if _, isTable := d.content.(map[string]any); !isTable {
		return []string{strings.Join(d.path(), ".")}
	}
	for _, key := range d.keys() {
		paths = append(paths, leavesOf(d.child(key))...)
	}
	return paths
}

// trialOfDefaults returns one without switches if an edited condition makes the defaults give other policies.
func (s *solver) trialOfDefaults(c *change, edits []edit) []*trial {
	for _, e := range edits {
		if e.kind != condition || s.distance(c.units, nil) == 0 {
			continue
		}
		if t := s.attempt(c.units, nil, goal{c.units[e.side], e.piece}); t != nil && len(t.switches) == 0 {
			return []*trial{t}
		}
	}
	return nil
}
