package staged

import (
	"github.com/weirnet/weir/offline/proposal"
	"github.com/weirnet/weir/offline/warnings"
)

// leftovers names the supplements that isolate pods by themselves.
func (q Check) leftovers() (list warnings.List) {
	for _, leftover := range proposal.Leftovers(q.Staged) {
		if q.covers(leftover.Resource.Namespace) {
			list = append(list, warnings.Of(warnings.Leftover, leftover.Warning())...)
		}
	}
	return list
}
