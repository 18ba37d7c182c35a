package simulate

import (
	"cmp"
	"slices"

	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/types"
)

// A rule of Calico may gain or lose its effect although it stays the same, because a rule before it comes or goes.
// No verdict shows that if its pods, its network set or its Service are not in the input.

// unseenRule is one peer of such a rule. The peer is zero if nothing in the input stands for it.
type unseenRule struct {
	of   *types.Policy
	rule *types.Rule
	peer types.Peer
}

func (c *classifier) unseenRules() (out []unseenRule) {
	for _, p := range c.world.Policies {
		if p.Order == nil {
			continue
		}

		for i := range p.Rules {
			r := &p.Rules[i]
			peers := r.Peers
			if peers == nil {
				peers = []types.Peer{{Entity: types.EntityAll}}
			} else if len(peers) == 0 {
				out = append(out, unseenRule{of: p, rule: r})
			}

			for _, peer := range peers {
				if !c.hasPod(p.Subject) || !c.hasPeer(peer, p.Resource.Namespace) {
					out = append(out, unseenRule{p, r, peer})
				}
			}
		}
	}
	return out
}

// isHiddenBy reports whether a clause decides the rule's connections first, and in another way.
func (u unseenRule) isHiddenBy(c ownedClause) bool {
	if c.direction != u.rule.Direction || c.verdict == u.rule.Verdict || areDisjoint(c.of.Subject, u.of.Subject) {
		return false
	}

	own := *u.rule.Ref.Order
	if isEndOfTier := c.peer == ""; isEndOfTier {
		return cmp.Or(c.of.Order, &types.DefaultOrder).CompareTier(own) < 0
	}
	return c.comesBefore(own, u.of.Resource) && u.isAmong(c.who)
}

func (u unseenRule) isAmong(peer types.Peer) bool {
	switch {
	case policy.IsWildcard(peer):
		return true
	case peer.CIDR != nil: // such blocks also match pods
		return u.peer.CIDR == nil || u.peer.CIDR.Prefix.Overlaps(peer.CIDR.Prefix)
	}
	return peer.Labels != nil && u.peer.Labels != nil && isNarrower(*u.peer.Labels, *peer.Labels)
}

// comesBefore takes the place of a rule and its policy. Another policy of the same order may come first.
func (c ownedClause) comesBefore(place types.Order, of types.Resource) bool {
	order := c.rank.order
	switch c.rank.tier {
	case types.TierAdmin:
		order = types.AdminOrder
	case types.TierNormal:
		order = types.DefaultOrder
	case types.TierBaseline:
		order = types.BaselineOrder
	}

	if c.of.Resource.ID() == of.ID() {
		return c.rank.position < place.Run
	}
	return cmp.Or(order.CompareTier(place), cmp.Compare(order.Policy, place.Policy)) <= 0
}

// hidesAny reports whether a clause hides one of the rules.
func (c ownedClause) hidesAny(rules []unseenRule) bool {
	return slices.ContainsFunc(rules, func(u unseenRule) bool { return u.isHiddenBy(c) })
}
