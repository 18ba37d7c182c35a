package lint

import (
	"slices"

	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/types"
)

// otherEnds finds the peers of allow rules whose own policies isolate them, and have no rule for the connection.
func (l *linter) otherEnds() {
	governing := map[string][]*types.Policy{} // by pod
	for _, p := range l.parts {
		for pod := range l.known.pods.matching(p.policy.Subject) {
			governing[pod.Name] = append(governing[pod.Name], p.policy)
		}
	}

	for _, p := range l.parts {
		if l.world.Partial && len(podPart(p.policy.Subject)) == 0 {
			continue // the rule may be for pods that were not read
		}
		for _, r := range p.rules {
			for i, peer := range r.Peers {
				if r.Verdict != types.Allow || l.idle[r] || !selectsPods(peer) || l.selectsPeers[peer.Labels.Key()] {
					continue
				}

				own, other := l.refusedPair(p, r, *peer.Labels, governing)
				if own != "" && !l.reported(p, p.peerPath(r, i)) {
					l.report(p, oneEnd, p.peerPath(r, i), "allow the connection at that end too, or remove the peer",
						"the rule allows %s between %s and %s, but no policy of %[3]s allows the %s", r.Direction, own, other, opposite(r.Direction))
				}
			}
		}
	}
}

func opposite(dir types.Direction) types.Direction {
	if dir == types.Ingress {
		return types.Egress
	}
	return types.Ingress
}

// refusedPair names a pod of the rule and one of the peer, if the other end refuses every such pair.
func (l *linter) refusedPair(p part, r *types.Rule, peer labels.Selector, governing map[string][]*types.Policy) (ownName, otherName string) {
	for other := range l.known.pods.matching(peer) {
		var last labels.LabelArray
		for own := range l.known.pods.matching(p.policy.Subject) {
			if own.Labels.Equal(last) { // a replica
				continue
			}
			if mayAgree(governing[other.Name], r, own, other) {
				return "", ""
			}
			ownName, otherName = own.Name, other.Name
			last = own.Labels
		}
	}
	return ownName, otherName
}

// mayAgree reports whether the policies of the other pod may allow some traffic of a rule.
func mayAgree(policies []*types.Policy, r *types.Rule, own, other simulate.Pod) bool {
	dir := opposite(r.Direction)
	server := own
	if dir == types.Ingress {
		server = other
	}

	matches := func(p types.Peer) bool {
		return p.Labels == nil || policy.IsWildcard(p) || p.Labels.Matches(own.Labels) // a block may hold the pod
	}

	isolated := false
	for _, p := range policies {
		isolated = isolated || p.Isolates(dir)
		for i := range p.Rules {
			o := &p.Rules[i]
			if o.Direction != dir || (o.Verdict != types.Allow && (o.Verdict != types.Pass || p.Order == nil)) {
				continue
			}
			if portsOverlap(r.Ports, o.Ports, server) && (o.Peers == nil || slices.ContainsFunc(o.Peers, matches)) {
				return true
			}
		}
	}
	return !isolated
}

// portsOverlap reports whether two lists share a port. Nil stands for all ports, and a name that the server lacks for any
// port.
func portsOverlap(a, b []types.Port, server simulate.Pod) bool {
	span := func(p types.Port) (first, last uint16) {
		if p.Name != "" {
			p.Port = server.NamedPorts[types.NamedPort{Name: p.Name, Proto: p.Proto}]
		}
		if p.Port == 0 {
			return 0, 65535
		}
		return p.Port, max(p.Port, p.End)
	}

	for _, x := range a {
		for _, y := range b {
			xFirst, xLast := span(x)
			yFirst, yLast := span(y)
			if x.Proto == y.Proto && xFirst <= yLast && yFirst <= xLast {
				return true
			}
		}
	}
	return len(a) == 0 || b == nil
}
