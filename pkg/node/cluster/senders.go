package cluster

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"time"

	"github.com/weirnet/weir/pkg/datapath/probe"
	"github.com/weirnet/weir/pkg/datapath/ruleset"
	"github.com/weirnet/weir/pkg/datapath/upkeep"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/workload"
)

const (
	codeSources = "node-sources"

	senderRefresh = time.Minute      // after this time without a reply, each check probes for a sender
	senderExpiry  = 10 * time.Minute // and after this time it is forgotten
)

// sender is a further MAC and link from which the packets of a neighbour's pods arrive: a router,
// a second link, or a member of a bond.
type sender struct {
	ruleset.Owner
	node netip.Addr // of the neighbour, so that the next owner of the prefix inherits nothing
}

// sighting is the last reply that came from a sender.
type sighting struct {
	at time.Time
	to netip.Addr // its destination; invalid: not known
}

func (s Settings) checksMACs() bool { return s.MultiNode && s.StrictSources && !s.Tunnel.On }

// senderStep probes the neighbours whose packets the table has dropped, and accepts the last hops
// of their replies. A forger causes a probe too, but the reply does not come from it.
func (c *Cluster) senderStep() upkeep.Step {
	ensure := func(ctx context.Context) (r upkeep.Result, _ error) {
		if !c.planned || !c.cfg.checksMACs() {
			return r, nil
		}

		neighbours := map[netip.Prefix]*Path{}
		for _, p := range paths(c.nodes) {
			if _, ok := p.neighbour(); ok {
				neighbours[p.Prefix] = p
			}
		}

		if c.senders == nil {
			owners, err := ruleset.Owners(ctx)
			if err != nil {
				return r, fmt.Errorf("read the senders in the nftables table %s: %w", ruleset.Table, err)
			}
			c.senders = restoreSenders(owners, neighbours)
		}

		drops, err := ruleset.Drops(ctx)
		if err != nil {
			return r, fmt.Errorf("read the drops in the nftables table %s: %w", ruleset.Table, err)
		}
		r.Warnings = c.probeSenders(drops, neighbours)
		c.expireSenders(neighbours, time.Now())
		return r, nil
	}
	return upkeep.Step{Name: "Sources of other nodes", Codes: []string{codeSources}, Ensure: ensure}
}

// restoreSenders returns what the last agent had learned. The only owner of a prefix was the node's own MAC.
func restoreSenders(owners []ruleset.Owner, neighbours map[netip.Prefix]*Path) map[sender]sighting {
	count := map[netip.Prefix]int{}
	for _, o := range owners {
		count[o.Prefix]++
	}

	senders := map[sender]sighting{}
	for _, o := range owners {
		if p := neighbours[o.Prefix]; p != nil && count[o.Prefix] > 1 {
			senders[sender{o, p.hop.Via}] = sighting{time.Now(), p.hop.Source}
		}
	}
	return senders
}

// probeSenders updates c.senders, and warns of the drops that no reply explains. A probe has the
// destination of the dropped packet as its source, because routes and bonds choose by that address.
func (c *Cluster) probeSenders(drops []ruleset.Drop, neighbours map[netip.Prefix]*Path) []health.Warning {
	probes := map[probe.ReturnProbe]*Path{}
	add := func(p *Path, local netip.Addr) bool {
		ours := c.kernel.has(local) || slices.ContainsFunc(c.cfg.Pools, func(pool netip.Prefix) bool { return pool.Contains(local) })
		if !ours || local.Is4() != p.Prefix.Addr().Is4() {
			return false
		}
		probes[probe.ReturnProbe{Local: local, Remote: workload.DefaultGateway(p.Prefix)}] = p
		return true
	}

	unexplained := map[*Path]bool{}
	for _, d := range drops {
		for _, p := range neighbours {
			if p.Prefix.Contains(d.Source) && add(p, d.Destination) {
				unexplained[p] = true
			}
		}
	}

	for s, last := range c.senders {
		if p := neighbours[s.Prefix]; p != nil && time.Since(last.at) > senderRefresh {
			add(p, last.to)
			for _, pool := range c.cfg.Pools { // a bond may have moved that address to another member
				add(p, randomAddress(pool))
			}
		}
	}

	hops, err := probe.TraceReturn(slices.Collect(maps.Keys(probes)))
	for probe, hop := range hops {
		p := probes[probe]
		owner := ruleset.Owner{Prefix: p.Prefix, IfIndex: hop.IfIndex, MAC: hop.MAC}
		c.senders[sender{owner, p.hop.Via}] = sighting{time.Now(), probe.Local}
		delete(unexplained, p)
	}
	if len(unexplained) == 0 {
		return nil
	}

	p := slices.MinFunc(slices.Collect(maps.Keys(unexplained)), func(a, b *Path) int { return a.Prefix.Compare(b.Prefix) })
	cause := cmp.Or(err, fmt.Errorf("%s answers no ping", workload.DefaultGateway(p.Prefix)))
	return []health.Warning{{
		Code:   codeSources,
		Breaks: health.BreaksPods,
		Text: fmt.Sprintf("packets from the pod prefix %s of node %s are dropped, "+
			"because they come from a MAC or link that cannot be verified: %v", p.Prefix, p.node, cause),
		Next: "allow pings from pods to that node, or set --strict-sources=false",
	}}
}

// expireSenders forgets the further senders that have not replied for long, or whose node is no longer a neighbour.
// It also removes those that are a neighbour's own MAC.
func (c *Cluster) expireSenders(neighbours map[netip.Prefix]*Path, now time.Time) {
	maps.DeleteFunc(c.senders, func(s sender, last sighting) bool {
		p := neighbours[s.Prefix]
		if p == nil || p.hop.Via != s.node || now.Sub(last.at) > senderExpiry {
			return true
		}
		n, _ := p.neighbour()
		return s.IfIndex == n.IfIndex && s.MAC == c.macs[n]
	})
}

// addSenders adds the senders to the table, and the rules for learning them.
func (c *Cluster) addSenders(r *ruleset.Rules) {
	r.Learning.EchoTag = probe.EchoTag
	for _, pool := range c.cfg.Pools {
		if a := workload.DefaultGateway(pool); c.kernel.has(a) { // with another gateway, a pod may have it
			r.Learning.Targets = append(r.Learning.Targets, a)
		}
	}

	for s := range c.senders {
		r.Owners = append(r.Owners, s.Owner)
	}
	slices.SortFunc(r.Owners, func(a, b ruleset.Owner) int {
		return cmp.Or(a.Prefix.Compare(b.Prefix), cmp.Compare(a.IfIndex, b.IfIndex), slices.Compare(a.MAC[:], b.MAC[:]))
	})
}

// randomAddress returns one of the first 256 addresses of a prefix.
func randomAddress(p netip.Prefix) netip.Addr {
	b := p.Addr().AsSlice()
	b[len(b)-1] |= byte(rand.IntN(1 << min(p.Addr().BitLen()-p.Bits(), 8)))
	a, _ := netip.AddrFromSlice(b)
	return a
}
