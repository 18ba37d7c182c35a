package budget

import (
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/policy/types"
)

// Closed returns policies without their prefixes and DNS names. These are no longer allowed, and a deny of some
// prefixes becomes a deny of all. So nothing passes that the policies deny, and their rules for pods stay in force.
func Closed(policies []*types.Policy) (closed []*types.Policy) {
	for _, p := range policies {
		c := *p
		c.Rules = nil
		for _, r := range p.Rules {
			switch {
			case len(serverNames(r)) > 0: // without its names, the rule would allow all traffic to its peers
				r.Peers, r.L7 = []types.Peer{}, nil
			case slices.ContainsFunc(r.Peers, isCostly):
				r.Peers = closedPeers(r)
			}
			c.Rules = append(c.Rules, r)
		}
		closed = append(closed, &c)
	}
	return closed
}

// closedPeers returns the peers of a rule in the closed form of its policy. It never returns nil, which would mean
// anybody.
func closedPeers(r types.Rule) []types.Peer {
	peers := []types.Peer{}
	matchesInside := false
	for _, p := range r.Peers {
		if !isCostly(p) {
			peers = append(peers, p)
		}
		matchesInside = matchesInside || (p.CIDR != nil && p.CIDR.MatchesInside())
	}
	if r.Verdict == types.Allow {
		return peers
	}

	for _, family := range []netip.Addr{netip.IPv4Unspecified(), netip.IPv6Unspecified()} {
		peers = append(peers, types.Peer{CIDR: &types.CIDRPeer{Prefix: netip.PrefixFrom(family, 0), Pods: matchesInside}})
	}
	return peers
}
