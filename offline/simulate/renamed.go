package simulate

import (
	"cmp"
	"path"
	"slices"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/types"
)

// addNewPods adds the pods that only the new cluster has. Each is compared with an old pod of the same
// identity, or else with the one that it replaces, so that a new name alone changes no verdict.
func (g *grouping) addNewPods() {
	old, now := g.clusters[0], g.clusters[1]
	came := now.podsMissingIn(old)
	if len(came) == 0 {
		return
	}

	byIdentity := map[string]string{}
	for _, p := range old.world.Pods {
		byIdentity[withoutJobName(p.Labels).Key()] = p.Name
	}

	selected := selectedKeys(slices.Concat(old.world.Policies, now.world.Policies))
	gone := map[string]string{}
	for _, p := range old.podsMissingIn(now) {
		gone[lastingLabels(p, selected).Key()] = p.Name
	}

	for _, p := range came {
		former := cmp.Or(byIdentity[withoutJobName(p.Labels).Key()], gone[lastingLabels(p, selected).Key()])
		g.addNamed([2]string{former, p.Name}, false)
	}
}

func (c *classifier) podsMissingIn(other *classifier) (pods []Pod) {
	for _, p := range c.world.Pods {
		if other.byName[p.Name] == nil && other.hostPods[p.Name] == nil {
			pods = append(pods, p)
		}
	}
	return pods
}

// withoutJobName drops the labels by which Kubernetes tells a pod the name of its Job.
func withoutJobName(all labels.LabelArray) labels.LabelArray {
	return slices.DeleteFunc(slices.Clone(all), func(l labels.Label) bool { return l.Key == "job-name" || l.Key == "batch.kubernetes.io/job-name" })
}

// lastingLabels drops those that follow the name or the version of a release, unless a policy selects by them.
func lastingLabels(p Pod, selected map[string]bool) labels.LabelArray {
	return slices.DeleteFunc(withoutJobName(p.Labels), func(l labels.Label) bool {
		followsRelease := l.Key == labels.KeyServiceAccount || slices.Contains([]string{"chart", "version"}, path.Base(l.Key))
		return followsRelease && !selected[l.Key]
	})
}

func selectedKeys(policies []*types.Policy) map[string]bool {
	keys := map[string]bool{}
	add := func(s labels.Selector) {
		for r := range s.All() {
			keys[r.Key] = true
		}
	}

	for _, p := range policies {
		add(p.Subject)
		for _, r := range p.Rules {
			for _, peer := range r.Peers {
				if peer.Labels != nil {
					add(*peer.Labels)
				}
			}
		}
	}
	return keys
}

// tiedPolicies holds the IDs of those policies of Calico whose names may decide a verdict.
type tiedPolicies map[string]bool

func tiedIn(clusters []*classifier) tiedPolicies {
	tied := tiedPolicies{}
	for _, c := range clusters {
		for _, p := range c.world.Policies {
			if p.Order != nil && slices.ContainsFunc(c.world.Policies, func(other *types.Policy) bool { return competes(p, other) }) {
				tied[p.Resource.ID()] = true
			}
		}
	}
	return tied
}

// competes reports whether another policy may have the order of one of Calico, and decide a connection differently.
func competes(p, other *types.Policy) bool {
	theirs := cmp.Or(other.Order, &types.DefaultOrder)
	sameOrder := p.Order.Tier == theirs.Tier && p.Order.Policy == theirs.Policy
	isAmongAdmins := p.Order.Tier == types.AdminOrder.Tier || p.Order.Tier == types.BaselineOrder.Tier
	if p == other || (!sameOrder && !isAmongAdmins) || areDisjoint(p.Subject, other.Subject) {
		return false
	}

	for _, a := range p.Rules {
		for _, b := range other.Rules {
			if a.Direction == b.Direction && (a.Verdict != b.Verdict || a.L7 != b.L7) {
				return true
			}
		}
	}
	return false
}

// eachClause visits the clauses of a policy, with its name in their ranks if it is tied.
func (tied tiedPolicies) eachClause(p *types.Policy, visit func(clause, types.Peer)) {
	isTied := p.Order != nil && tied[p.Resource.ID()]
	eachClause(p, func(cl clause, peer types.Peer) {
		if !isTied {
			cl.rank.name = ""
		}
		visit(cl, peer)
	})
}
