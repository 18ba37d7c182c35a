package staged

import (
	"fmt"
	"maps"
	"slices"

	"github.com/weirnet/weir/offline/replay"
	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/explain"
	"github.com/weirnet/weir/pkg/policy/otherengine"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/util/spell"
)

const callsInWarning = 10

// EngineJudge gives the verdicts of the engine of a sketch, which reads only some kinds. It visits nothing if the sketch has none of those.
func EngineJudge(all []*traffic.Connection, s simulate.Sketch, visit func(*traffic.Connection, replay.Verdict)) error {
	s.Policies = s.Engine.Policies(s.Policies)
	if len(s.Policies) == 0 {
		return nil
	}

	s.Mode = types.ModeDefault
	s.Engine = otherengine.Engine{}
	s.Services = nil // the engine judges the ends that a row has
	_, err := Judge(all, s, visit)
	return err
}

// BlockingEnds returns the verdicts of the ends that deny, the client's first.
func BlockingEnds(v replay.Verdict) []*explain.Judgement {
	return slices.DeleteFunc([]*explain.Judgement{v.Egress, v.Ingress}, func(j *explain.Judgement) bool {
		return v.Unjudged != nil || j == nil || j.Verdict == types.Allow
	})
}

// BlockedCalls has the policy that blocks each call, by the name of the connection.
type BlockedCalls map[string]types.Resource

// CorrectBlocked returns a record in which the calls that the engine of a sketch blocks are denied. Their rows have no review.
func CorrectBlocked(record *history.Record, s simulate.Sketch) (*history.Record, BlockedCalls, error) {
	rows := history.WithPodsNamed(record.Rows())
	seen := newEvidence(rows, s)
	var doubtful []*traffic.Connection
	for _, r := range rows {
		if r.Outcome != history.Denied && isPredictable(r) && !seen.hasArrived(r) {
			doubtful = append(doubtful, &traffic.Connection{Row: *r})
		}
	}

	calls := BlockedCalls{}
	var denials []history.Row
	replaced := map[history.Key]bool{}
	err := EngineJudge(doubtful, s, func(c *traffic.Connection, v replay.Verdict) {
		ends := BlockingEnds(v)
		if len(ends) == 0 {
			return
		}

		denial := denialOf(c.Row, ends[0], s.Engine.Name)
		denials = append(denials, denial)
		replaced[c.Key] = c.Ingress == denial.Ingress
		calls[denial.Connection()] = policyOf(ends[0])
	})
	if err != nil || len(denials) == 0 {
		return record, nil, err
	}

	corrected := *record
	corrected.Set = withDenials(rows, replaced, denials)
	return &corrected, calls, nil
}

// isPredictable reports whether the engine judges the same two ends as the row has.
// It never sees a pod's call to itself. It sees a load balancer, or a port of the pod's own node, only after kube-proxy's translation.
func isPredictable(r *history.Row) bool {
	isTranslated := r.To.Is(labels.NameHost) || (r.To.IsOutside() && r.Example.Service != "")
	return r.Example.FromAddr != r.Example.ToAddr && !isTranslated
}

// denialOf returns the row that the engine would have recorded.
func denialOf(r history.Row, j *explain.Judgement, engine string) history.Row {
	rule := j.Decider()
	rule.Engine = engine

	r.Ingress = j.Direction == types.Ingress
	r.Outcome = history.Denied
	r.Review = ""
	r.Request = history.Request{}
	r.Open, r.OpenDirect = false, false
	r.Example.Rule = rule.String()
	return r
}

func policyOf(j *explain.Judgement) types.Resource {
	if rule := j.Decider(); rule.Kind == types.KindPolicy {
		return rule.Resource
	}
	return j.Isolating[0]
}

// withDenials drops an agent's review that a blocked call is allowed, because the agent knows only Weir's verdict.
func withDenials(rows []*history.Row, replaced map[history.Key]bool, denials []history.Row) (all history.Set) {
	isBlocked := map[history.Key]bool{}
	for _, d := range denials {
		isBlocked[d.Key] = true
		all.Add(d)
	}

	for _, r := range rows {
		row := *r
		if isBlocked[row.Key] && (row.Review == history.ReviewAllowed || row.Review == history.ReviewUnheard) {
			row.Review = ""
		}
		if !replaced[row.Key] {
			all.Add(row)
		}
	}
	return all
}

// Has reports whether a row is of one of the calls.
func (calls BlockedCalls) Has(r *history.Row) bool {
	_, isBlocked := calls[r.Connection()]
	return isBlocked
}

// Warnings returns one that names the blocked calls among some connections, or none.
func (calls BlockedCalls) Warnings(engine string, among []*traffic.Connection) []string {
	named := map[string]bool{}
	for _, c := range among {
		if policy, isBlocked := calls[c.String()]; isBlocked {
			named[fmt.Sprintf("%s (%s)", c, policy)] = true
		}
	}
	if len(named) == 0 {
		return nil
	}

	list := spell.FirstFew(slices.Sorted(maps.Keys(named)), callsInWarning)
	return []string{engine + " blocks these calls, so they count as denied: " + list}
}
