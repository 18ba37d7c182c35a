package cmd

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/weirnet/weir/pkg/service/speaker"
	"github.com/weirnet/weir/speaker/gossip"
	"github.com/weirnet/weir/speaker/neighbor"
)

// gateways chooses the gateway of each group of egress traffic, and the moving addresses that this node announces.
type gateways struct {
	Config
	held   map[netip.Addr]bool
	sought map[netip.Addr]time.Time // since when the hash gives them to this node, but it does not announce them
}

// candidacy is this node's ability to be the gateway of one group.
type candidacy struct {
	devices []neighbor.Device // that answer for the moving address; none: it goes to the BGP peers
	// obstacle says why the node must not attract the group's replies.
	obstacle string
	// unheard says why an announcement would reach nobody. The node makes it all the same, if no other is fit,
	// because the first update after a graceful restart must have the route.
	unheard string
}

// movingAddress is an egress address that this node announces.
type movingAddress struct {
	devices []neighbor.Device // none: by BGP
	med     uint32
}

// describeGateway tells the other speakers which groups this node cannot serve.
func (p *peers) describeGateway(r *round) {
	for _, group := range r.served.Egress {
		if !slices.Contains(group.Candidates, p.Node) {
			continue
		}

		c := r.judgeCandidacy(group, p.devices)
		r.candidacies[group.Name] = c
		r.own.Gateway = true
		if why := cmp.Or(c.obstacle, c.unheard); why != "" {
			r.own.Unfit = append(r.own.Unfit, speaker.PolicyID(group.Name))
			r.warn(speaker.Problem{
				Subject: "this node cannot be the gateway of the egress policy " + group.Policy,
				Cause:   why,
				Fix:     "see " + speaker.EgressManual,
			})
		}

		hasAddress := func(d neighbor.Device) bool { return slices.Contains(d.Addrs, group.Address) }
		if i := slices.IndexFunc(p.devices, hasAddress); i >= 0 && c.obstacle == "" {
			r.warn(speaker.Problem{
				Subject:     fmt.Sprintf("the moving egress address %s is on %s, so this node answers for it beside the gateway", group.Address, p.devices[i].Name),
				Fix:         "remove it from the device",
				CutsTraffic: true,
			})
		}
	}
}

func (r *round) judgeCandidacy(group speaker.EgressGroup, devices []neighbor.Device) candidacy {
	if group.Problem != "" {
		return candidacy{obstacle: group.Problem}
	}
	for _, source := range group.Sources {
		if r.own.IsUnplugged(source) && len(neighbor.OnLink(devices, source)) == 0 {
			return candidacy{obstacle: fmt.Sprintf("the link of %s is down", source)}
		}
	}

	addr := group.Address
	if !addr.IsValid() {
		return candidacy{}
	}
	if node := r.NodeWith(addr); node != "" {
		return candidacy{obstacle: fmt.Sprintf("%s belongs to the node %s, and cannot move", addr, node)}
	}
	if onLink := neighbor.OnLink(devices, addr); len(onLink) > 0 {
		return candidacy{devices: onLink}
	}
	if r.own.IsUnplugged(addr) {
		return candidacy{obstacle: fmt.Sprintf("the link of %s is down", addr)}
	}

	for _, router := range r.routers {
		if router.takes(addr) && !r.own.IsUnplugged(router.config.Peer) {
			return candidacy{}
		}
	}
	return candidacy{unheard: fmt.Sprintf("%s lies in no network of its devices, and no BGP session carries that family", addr)}
}

func (g *gateways) sync(r *round) {
	held := map[netip.Addr]bool{}
	sought := map[netip.Addr]time.Time{}
	for _, group := range r.served.Egress {
		gateway := speaker.Gateway(group.Name, group.Candidates, r.members)
		r.gateways[group.Name] = gateway
		r.checkGroup(group, gateway)

		addr := group.Address
		c := r.candidacies[group.Name]
		if gateway != g.Node || !addr.IsValid() || c.obstacle != "" {
			continue
		}

		// The other members send to this node from now on, so only a node without them waits for the roll call.
		since := cmp.Or(g.sought[addr], r.now)
		asked := !r.health.Alone || r.now.Sub(since) > gossip.AnswerTime

		// Replies must reach one node, so the claim is exclusive, as those of L2 are, also if BGP carries it.
		claim := speaker.Claim{Addr: addr}
		switch r.decide(claim, g.held[addr], asked) {
		case speaker.Announce:
			held[addr] = true
			r.moving[addr] = movingAddress{devices: c.devices, med: speaker.GatewayMED(group.Name, g.Node, r.own)}
			if c.unheard == "" {
				r.claims[claim] = true
			}
		case speaker.GiveWay:
			sought[addr] = since
			r.gateways[group.Name] = r.rivals[claim].Node
			r.fellSilent = r.fellSilent || g.held[addr]
		case speaker.Ask:
			sought[addr] = since
			r.gateways[group.Name] = ""
		}
	}
	g.held, g.sought = held, sought
}

// checkGroup warns of what all nodes can see.
func (r *round) checkGroup(group speaker.EgressGroup, gateway string) {
	if r.members[gateway].IsUnfit(group.Name) {
		r.warn(speaker.Problem{
			Subject:     "no living gateway can serve the egress policy " + group.Policy,
			Fix:         "run weir status on " + gateway,
			CutsTraffic: true,
		})
	}
	if !group.Address.IsValid() {
		return
	}

	if a := r.Addresses[group.Address]; a != nil {
		r.warn(speaker.Problem{
			Subject: fmt.Sprintf("the Service %s has the address %s of the egress policy %s, so only the gateway announces it", a.Services[0], group.Address, group.Policy),
			Fix:     "give one of them another address",
		})
	} else if pool := r.PoolWith(group.Address); pool != "" {
		r.warn(speaker.Problem{
			Subject: fmt.Sprintf("the CiliumLoadBalancerIPPool %s may give a Service the address %s of the egress policy %s", pool, group.Address, group.Policy),
			Fix:     "leave it out of the pool's blocks",
		})
	}
}

// takenByEgress says why the address of a Service is not announced for it; empty: no egress policy has it.
// The policy comes first, because the author of any Service could otherwise take its replies.
func (r *round) takenByEgress(addr netip.Addr) string {
	if policy, taken := r.egressPolicies[addr]; taken {
		return "it is the address of the egress policy " + policy
	}
	return ""
}
