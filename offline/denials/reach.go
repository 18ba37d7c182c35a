package denials

import (
	"maps"
	"slices"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/pernamespace"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/util/spell"
)

// noteReach names whoever else gets a right by the rules for a call: the namespaces of a group, the workloads with
// like labels, and the other backends of a Service.
func (p *planner) noteReach(d denial, additions []Addition) error {
	after, err := p.policiesWith(additions)
	if err != nil {
		return err
	}

	var selectors []labels.Selector
	for _, policy := range after.Policies[len(p.Policies.Policies):] {
		selectors = append(selectors, podSelectorsOf(policy)...)
	}

	var groups []pernamespace.Group
	for _, group := range pernamespace.GroupsOf(p.Policies.Policies) {
		if slices.ContainsFunc(selectors, func(s labels.Selector) bool { return requires(s, group) }) {
			groups = append(groups, group)
			p.note("the rules apply to all namespaces with the label %s", group)
		}
	}

	others := map[string]bool{}
	for _, pod := range p.pods {
		isEnd := pod.owner == d.Client() || pod.owner == d.Server()
		isInGroup := slices.ContainsFunc(groups, func(g pernamespace.Group) bool { return g.Has(pernamespace.NamespaceLabelsOf(pod.labels)) })
		hasName := pod.owner.Name != "" // a client's node may know only the labels of a backend
		if hasName && !isEnd && !isInGroup && slices.ContainsFunc(selectors, func(s labels.Selector) bool { return s.Matches(pod.labels) }) {
			others[p.name(pod.owner)] = true
		}
	}
	if len(others) > 0 {
		p.note("the rules for %s also select %s", d, spell.FirstFew(slices.Sorted(maps.Keys(others)), 20))
	}
	return nil
}

func requires(s labels.Selector, group pernamespace.Group) bool {
	return slices.ContainsFunc(s.Requirements(), func(r labels.Requirement) bool {
		return r.Key == group.PodKey() && slices.Equal(r.Values, []string{group.Value})
	})
}

func podSelectorsOf(policy *types.Policy) []labels.Selector {
	all := []labels.Selector{policy.Subject}
	for _, r := range policy.Rules {
		for _, peer := range r.Peers {
			if peer.Labels != nil {
				all = append(all, *peer.Labels)
			}
		}
	}
	return all
}

// noteIfOpen says so if no policy will isolate the workload, as after a release that has changed its labels.
func (p *planner) noteIfOpen(d denial) {
	knowsPolicies := p.Complete || len(p.Policies.Policies) > 0
	if !knowsPolicies || p.isLearning || d.Client() != p.workload || p.Policies.Mode != types.ModeDefault {
		return
	}

	pod := d.verdict.From.Policy.Subject.Labels // its present ones
	isolates := func(policy *types.Policy) bool {
		return policy.Selects(pod) && (policy.IsolatesIngress || policy.IsolatesEgress)
	}
	switch {
	case slices.ContainsFunc(p.Policies.Policies, isolates):
	case slices.ContainsFunc(p.Policies.Policies, pernamespace.IsCoarse):
		p.note("%s stays open, because no policy isolates it; a whole suggestion closes its namespace", p.name(p.workload))
	default:
		p.note("%s stays open, because no policy isolates it; a whole suggestion or learning gives it one", p.name(p.workload))
	}
}
