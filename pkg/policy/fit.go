package policy

import (
	"cmp"
	"slices"

	"github.com/weirnet/weir/pkg/policy/types"
)

// Fit reduces the map state to at most limit lines, and returns how many lines it left
// out. It keeps every line that denies, passes or redirects, the defaults and the line of the local
// node; the remaining room gets the strongest lines that allow. To leave out lines that
// allow can never allow more traffic, because only a weaker line can decide instead. Fit
// returns nil if not even the lines that must be kept have room; then everything must be
// denied.
func (m MapState) Fit(limit int) (fits MapState, left int) {
	if len(m) <= limit {
		return m, 0
	}
	var allows []types.Key
	fits = make(MapState, limit)
	for k, e := range m {
		if e.Verdict == types.Allow && e.L7 == 0 && e.Precedence > types.ImplicitPrecedence {
			allows = append(allows, k)
			continue
		}
		fits[k] = e
	}
	if len(fits) > limit {
		return nil, len(m)
	}
	slices.SortFunc(allows, func(a, b types.Key) int {
		return cmp.Or(cmp.Compare(m[b].Precedence, m[a].Precedence), cmp.Compare(m[a].Rank, m[b].Rank), compareKeys(a, b))
	})
	for _, k := range allows[:limit-len(fits)] {
		fits[k] = m[k]
	}
	return fits, len(m) - limit
}
