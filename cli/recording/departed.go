package recording

import (
	"github.com/weirnet/weir/offline/inventory"
	"github.com/weirnet/weir/offline/replay"
	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/offline/staged"
	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/mesh"
	"github.com/weirnet/weir/pkg/policy/explain"
	"github.com/weirnet/weir/pkg/policy/types"
)

func lacksReview(r *history.Row) bool { return r.Review == "" && r.StillDenied() }

// reviewByPolicies judges the denials that no agent has judged, such as those of a second engine. It leaves a row that it cannot judge as it is.
func reviewByPolicies(record *history.Record, policies simulate.Sketch, cluster *inventory.Inventory) {
	var denied []*traffic.Connection
	for _, r := range record.Rows() {
		if lacksReview(r) {
			denied = append(denied, &traffic.Connection{Row: *r})
		}
	}

	isGone := func(e *history.End, pod string) bool {
		return e.Namespace() != "" && mesh.PeerOf(pod) == "" && cluster.LacksNamespace(e.Namespace())
	}
	_, _ = staged.Judge(denied, policies, func(c *traffic.Connection, v replay.Verdict) {
		row := c.Row
		row.Review = reviewOfVerdict(c, v)
		if isGone(c.From, c.Example.FromPod) || isGone(c.To, c.Example.ToPod) {
			row.Review = history.ReviewGone
		}
		record.Add(row)
	})
}

// reviewOfVerdict counts only the deny rules of the other end. If a second engine blocks the call there, that end has a row of its own.
func reviewOfVerdict(c *traffic.Connection, v replay.Verdict) history.Review {
	j, otherEnd := v.Egress, v.Ingress
	if c.Ingress {
		j, otherEnd = otherEnd, j
	}

	switch {
	case v.Unjudged != nil || j == nil:
		return ""
	case explain.IsDenyRule(j), explain.IsDenyRule(otherEnd) && !c.Widened():
		return history.ReviewDenyRule
	case v.NeedsName && !staged.MayLookUp(v, c.To.Names):
		return history.ReviewOpen
	case j.Verdict == types.Allow:
		return history.ReviewAllowed
	}
	return history.ReviewOpen
}
