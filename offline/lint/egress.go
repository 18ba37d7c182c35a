package lint

import (
	"slices"

	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/pkg/egress"
)

// openFamily finds an egress gateway policy that pods with both IP families can go around.
func (l *linter) openFamily(p part) {
	if p.policy.Gateway == nil {
		return
	}

	var ofPods []*egress.Policy
	for _, other := range l.parts {
		if other.policy.Gateway != nil && l.sharePods(p, other) {
			ofPods = append(ofPods, other.policy.Gateway)
		}
	}
	if family := p.policy.Gateway.OpenFamily(ofPods); family != "" {
		l.report(p, oneFamily, "spec.destinationCIDRs", "in a dual-stack cluster, list both 0.0.0.0/0 and ::/0",
			"no destination is of %s, so pods with such an address leave in it without the gateway", family)
	}
}

// sharedEgressAddress finds a policy that must yield its moving address to one with an earlier name.
func (l *linter) sharedEgressAddress(p part) {
	for _, own := range movingGateways(p) {
		isRival := func(g egress.Gateway) bool { return g.Address == own.Address && g.Nodes.Key() != own.Nodes.Key() }
		for _, other := range l.parts {
			if name := other.policy.Resource.Name; name < p.policy.Resource.Name && slices.ContainsFunc(movingGateways(other), isRival) {
				l.report(p, sharedAddress, "spec.egressGateway", "give both policies the same nodeSelector, or different addresses",
					"the policy %s moves %s too, so the packets of this one are dropped unless a node matches both", name, own.Address)
				return
			}
		}
	}
}

func movingGateways(p part) []egress.Gateway {
	if g := p.policy.Gateway; g != nil && g.Failover == egress.FailoverAddress {
		return g.Gateways
	}
	return nil
}

func (l *linter) sharePods(a, b part) bool {
	first, second := a.policy.Subject, b.policy.Subject
	return first.Key() == second.Key() ||
		slices.ContainsFunc(l.world.Pods, func(pod simulate.Pod) bool { return first.Matches(pod.Labels) && second.Matches(pod.Labels) })
}
