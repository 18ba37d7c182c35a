package staged

import (
	"cmp"
	"slices"

	"github.com/weirnet/weir/offline/replay"
	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/pkg/policy/clauses"
	"github.com/weirnet/weir/pkg/policy/explain"
)

func (q Check) withEngine(s simulate.Sketch) simulate.Sketch {
	s.Engine = q.Engine
	return s
}

// judgeInBothEngines judges connections that pass today by the staged policies.
// If one passes although the NetworkPolicies in force deny it, they do not decide in the other engine, as under a
// policy of Calico. Then only Weir's verdict counts.
func (q Check) judgeInBothEngines(passing []*traffic.Connection, visit func(*traffic.Connection, replay.Verdict)) (warnings []string, err error) {
	if q.Engine.Name == "" {
		return Judge(passing, q.Staged, visit)
	}

	var governed, exempt []*traffic.Connection
	_, err = Judge(passing, q.withEngine(q.InForce), func(c *traffic.Connection, v replay.Verdict) {
		if isOfEngine(v.Egress) || isOfEngine(v.Ingress) {
			exempt = append(exempt, c)
		} else {
			governed = append(governed, c)
		}
	})

	warnings, errGoverned := Judge(governed, q.withEngine(q.Staged), visit)
	more, errExempt := Judge(exempt, q.Staged, visit)
	return append(warnings, more...), cmp.Or(err, errGoverned, errExempt)
}

func isOfEngine(j *explain.Judgement) bool { return j != nil && j.Rule.Ref.Engine != "" }

// withdrawnFromEngine describes what only the other engine stops allowing, given what Weir does.
func (q Check) withdrawnFromEngine(ofWeir []string, workloads []clauses.Workload) (lines []string) {
	if q.Engine.Name == "" {
		return nil
	}

	change := clauses.Change{Before: q.Engine.Policies(q.InForce.Policies), After: q.Engine.Policies(q.Staged.Policies), Workloads: workloads}
	for _, line := range change.Withdrawn(q.Namespace) {
		if !slices.Contains(ofWeir, line) {
			lines = append(lines, line+"; "+q.Engine.Name+" reads only "+q.Engine.KindsText())
		}
	}
	return lines
}
