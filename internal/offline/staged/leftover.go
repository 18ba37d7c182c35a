package staged

import (
	"github.com/weirnet/weir/internal/offline/placement"
	"github.com/weirnet/weir/internal/offline/warnings"
)

// leftovers names the supplements that isolate pods by themselves.
func (q Check) leftovers() (list warnings.List) {
	for _, leftover := range placement.Leftovers(q.Staged) {
		if q.covers(leftover.Resource.Namespace) {
			list = append(list, warnings.Of(warnings.Leftover, leftover.Warning())...)
		}
	}
	return list
}
