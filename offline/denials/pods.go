package denials

import (
	"slices"

	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/offline/staged"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/mesh"
	"github.com/weirnet/weir/pkg/policy/pernamespace"
	"github.com/weirnet/weir/pkg/policy/types"
)

// knownPod is a pod of the record or of the cluster.
type knownPod struct {
	labels   labels.LabelArray
	workload workload // zero: it was not recorded
	owner    workload // also of a pod that was not recorded
}

func knownPods(rows []*history.Row, sketch simulate.Sketch) (pods []knownPod) {
	seen := map[*history.End]bool{}
	add := func(e *history.End, name string) {
		if seen[e] {
			return
		}
		seen[e] = true

		if all, err := labels.ParseArray(e.Labels...); err == nil && e.Namespace() != "" {
			w := history.WorkloadOf(e, name)
			pods = append(pods, knownPod{labels: all, workload: w, owner: w})
		}
	}
	for _, r := range rows {
		add(r.From, r.Example.FromPod)
		add(r.To, r.Example.ToPod)
	}

	owners := staged.Owners(sketch)
	sketch.Filter = sketch.IdentityFilter()
	for _, p := range sketch.Pods {
		pods = append(pods, knownPod{labels: sketch.Pod(p).Labels, owner: owners[p.Key()]})
	}
	return pods
}

// podsOf returns the labels of the known pods of this cluster that a selector matches.
func (p *planner) podsOf(subject labels.Selector) (pods []labels.LabelArray) {
	for _, pod := range p.pods {
		if mesh.PeerOf(pod.workload.Name) == "" && subject.Matches(pod.labels) {
			pods = append(pods, pod.labels)
		}
	}
	return pods
}

// isolatesAll reports whether the policies isolate every known pod that a selector matches.
func (p *planner) isolatesAll(subject labels.Selector, direction types.Direction) bool {
	for _, pod := range p.podsOf(subject) {
		isolates := func(policy *types.Policy) bool { return policy.Isolates(direction) && policy.Selects(pod) }
		if !slices.ContainsFunc(p.Policies.Policies, isolates) {
			return false
		}
	}
	return true
}

// BelongsIn reports whether a policy is the workload's own, so that a rule in it gives no right to another one.
// A policy for a whole namespace never is, even if the workload is alone there. It holds only the rules for all its pods.
func (a Addition) BelongsIn(policy *types.Policy) bool {
	if a.holder != nil {
		return policy.Resource.ID() == a.holder.Resource.ID()
	}

	if pernamespace.OpenedService(policy.Resource) != "" { // the rule would end with the opening
		return false
	}

	namesWorkload := slices.ContainsFunc(policy.Subject.Requirements(), func(r labels.Requirement) bool {
		value, has := a.selector.MatchLabels[r.Key]
		return has && r.Operator == labels.In && slices.Equal(r.Values, []string{value})
	})
	if group, _ := pernamespace.GroupOf(policy); group != a.group || !namesWorkload || !policy.Selects(a.pod.labels) {
		return false
	}

	// A policy from before a label was ignored does not select the next pods.
	asksForIgnored := func(r labels.Requirement) bool { return r.Operator == labels.In && slices.Contains(a.ignored, r.Key) }
	if slices.ContainsFunc(policy.Subject.Requirements(), asksForIgnored) {
		return false
	}

	return !slices.ContainsFunc(a.neighbours, func(other knownPod) bool {
		return policy.Selects(other.labels) && !a.subject.Matches(other.labels) && !a.isReplica(other)
	})
}

// isReplica knows a pod of the cluster by the labels of a recorded one, which lacks those of its release.
func (a Addition) isReplica(other knownPod) bool {
	if other.workload != (workload{}) {
		return other.workload == a.pod.workload
	}

	lacks := func(l labels.Label) bool { return !slices.Contains(other.labels, l) }
	return slices.ContainsFunc(a.neighbours, func(recorded knownPod) bool {
		return recorded.workload == a.pod.workload && !slices.ContainsFunc(recorded.labels, lacks)
	})
}
