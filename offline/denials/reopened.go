package denials

import (
	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/policy/explain"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/policy/types"
)

// Reopened names the connections whose last attempt was denied, and for which suggested policies have a rule at an end
// that denied it. Somebody may have closed them on purpose after they had passed.
func Reopened(record *history.Record, suggested []k8s.Object) (names []string, err error) {
	closed := traffic.DeniedLast(record.Rows())
	if len(closed) == 0 {
		return nil, nil
	}

	s := simulate.Sketch{Cluster: "default"}
	if s.Policies, err = k8s.TranslateAll(suggested, k8s.Options{ClusterName: s.Cluster}); err != nil {
		return nil, err
	}

	judged, err := new(planner).judge(closed, s)
	for _, d := range judged {
		hasRule := func(j *explain.Judgement) bool {
			return j != nil && d.Outcomes[j.Direction] == history.Denied && j.Decider().Kind == types.KindPolicy
		}
		allowed := d.verdict.Unjudged == nil && d.verdict.Verdict == types.Allow
		if allowed && (hasRule(d.verdict.Egress) || hasRule(d.verdict.Ingress)) {
			names = append(names, d.String())
		}
	}
	return sortedOnce(names), err
}
