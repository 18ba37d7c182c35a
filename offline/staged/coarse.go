package staged

import (
	"net/netip"
	"slices"

	"github.com/weirnet/weir/offline/warnings"
	"github.com/weirnet/weir/pkg/policy/pernamespace"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/util/spell"
)

// maxUnseen is the number of workloads that the one line about unseen calls names.
const maxUnseen = 6

// IsCoarse reports whether the staged policies isolate whole namespaces, and have not tightened the one that is checked.
func (q Check) IsCoarse() bool { return q.coarseness()(q.Namespace) }

// coarseness returns a test whether the calls within a namespace and its egress need no rules.
// That holds only for a user who has begun with namespaces: otherwise the namespace may get its policies next.
func (q Check) coarseness() func(namespace string) bool {
	levels := pernamespace.LevelsOf(q.Staged.Policies)
	isUsed := levels.Has(pernamespace.Coarse)
	groups := pernamespace.GroupsOf(q.Staged.Policies)

	return func(namespace string) bool {
		isInTightGroup := slices.ContainsFunc(groups, func(g pernamespace.Group) bool {
			return levels[g.Name()] == pernamespace.Tight && g.Has(q.Cluster.NamespaceLabels()[namespace])
		})
		return isUsed && levels[namespace] != pernamespace.Tight && !isInTightGroup
	}
}

// forCoarseNamespaces replaces the warnings about what the workloads of coarse namespaces may still do by one line.
// Only their calls to other namespaces could be cut.
func (q Check) forCoarseNamespaces(all warnings.List) (list warnings.List) {
	isCoarse := q.coarseness()

	var idle, started []string
	for _, w := range all {
		switch {
		case !isCoarse(w.Namespace):
			list = append(list, w)
		case w.Kind == warnings.NotRun || w.Kind == warnings.IdleCronJob:
			idle = append(idle, w.Subject)
		case w.Kind == warnings.UnseenInit || w.Kind == warnings.UnseenStart:
			started = append(started, w.Subject)
		}
	}

	slices.Sort(idle)
	slices.Sort(started)
	unseen := warnings.OwnFirst(slices.Concat(idle, started))
	line := warnings.Warning{Kind: warnings.UnseenCalls, Subject: spell.FirstFew(unseen, maxUnseen)}.String()
	for _, workload := range unseen {
		list = append(list, warnings.Warning{Kind: warnings.UnseenCalls, Subject: workload, Text: line})
	}
	return list
}

// widenedPolicies names the user's policies whose pods the policy of a namespace opens.
func (q Check) widenedPolicies() (list warnings.List) {
	addrs := q.addrsByNamespace()
	for _, p := range q.Staged.Policies {
		if p.Resource.Namespace != "" && !q.covers(p.Resource.Namespace) {
			continue
		}
		for _, own := range pernamespace.Namespaces(q.Staged.Namespaces).WidenedBy(p, q.Staged.Policies) {
			if !q.admitsEverybody(own, addrs[own.Resource.Namespace]) {
				list = append(list, warnings.Widening(p.Resource, own.Resource))
			}
		}
	}
	return list
}

// admitsEverybody reports whether all ingress rules of a policy are for everybody, as those of many charts are.
// Such a policy widens that of its namespace, and not the other way round, so exposed names it.
func (q Check) admitsEverybody(p *types.Policy, nearby []netip.Addr) bool {
	outsider := pernamespace.OutsiderOf(q.Staged.Cluster, nearby)
	isNarrower := func(r types.Rule) bool { return r.Direction == types.Ingress && !outsider.IsAdmittedBy(r) }
	return slices.ContainsFunc(p.Rules, outsider.IsAdmittedBy) && !slices.ContainsFunc(p.Rules, isNarrower)
}
