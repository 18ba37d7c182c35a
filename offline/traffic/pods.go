package traffic

import (
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/labels"
)

// Pods returns the labels of each pod that is an end of some rows.
func Pods(rows []*history.Row) (pods []labels.LabelArray) {
	seen := map[*history.End]bool{}
	for _, r := range rows {
		for _, e := range [2]*history.End{r.From, r.To} {
			if seen[e] {
				continue
			}
			seen[e] = true

			if parsed, err := labels.ParseArray(e.Labels...); err == nil && e.Namespace() != "" {
				pods = append(pods, parsed)
			}
		}
	}
	return pods
}
