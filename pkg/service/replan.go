package service

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/service/loadbalancer"
	"github.com/weirnet/weir/pkg/util/spell"
)

const (
	replanEvery = 10 * time.Minute
	codeMissed  = "service-missed"
)

// Missed counts the Services that differed from a plan made afresh, and were repaired.
func (b *Balancer) Missed() uint64 { return b.missed.Load() }

// replacePlanner makes a planner from the rows that the present one should know. It takes no newer
// rows, so a change that is still on its way does not count as missed. Call gather first.
func (in *input) replacePlanner(addresses []netip.Addr, ranges []netip.Prefix) {
	t := in.cfg.Tables
	p := newPlanner(in.cfg)
	p.Configure(addresses, ranges)

	for n := range t.Nodes.All(in.knownNodes) {
		p.SetNode(nil, n)
	}
	p.SetPeerPods(in.peerPods)
	p.SetProvedPaths(in.proved)
	p.SetOutdatedPeers(in.outdated)
	for pod := range t.Pods.All(in.knownPods) {
		p.SetPod(nil, in.withoutEndpoint(pod))
	}
	for _, pod := range in.local {
		p.SetPod(nil, pod)
	}
	for s := range t.Services.All(in.knownServices) {
		p.SetService(s.Key(), s)
	}
	in.planner = p
}

// compare counts the Services on which two planners disagree. pending is the last update of the former
// one, and fresh the first of the new one. It returns the changes from the written plans to the fresh ones.
func (b *Balancer) compare(pending, fresh []loadbalancer.Change) []loadbalancer.Change {
	b.plans.mu.Lock()
	written := slices.Collect(maps.Keys(b.plans.all.members))
	b.plans.mu.Unlock()

	type outcome struct{ service, effect string }
	surplus := map[outcome]int{}
	count := func(s *loadbalancer.Service, by int) {
		if s != nil {
			surplus[outcome{s.Key(), effectOf(s)}] += by
		}
	}

	unpaired := map[string]int{} // indexes of fresh
	for i, c := range fresh {
		count(c.New, -1)
		unpaired[c.New.Key()] = i
	}
	for _, c := range pending {
		count(c.Old, -1)
		count(c.New, 1)
	}
	for _, s := range written {
		count(s, 1)
		if i, ok := unpaired[s.Key()]; ok {
			fresh[i].Old = s
			delete(unpaired, s.Key())
		} else {
			fresh = append(fresh, loadbalancer.Change{Old: s})
		}
	}

	wrong := map[string]bool{}
	for o, n := range surplus {
		if n != 0 {
			wrong[o.service] = true
		}
	}
	if len(wrong) > 0 {
		b.missed.Add(uint64(len(wrong)))
		b.cfg.Warnings.Set(health.Warning{
			Code: codeMissed,
			Text: "the agent had missed a change of these Services, and has planned them again: " +
				spell.FirstFew(slices.Sorted(maps.Keys(wrong)), 5),
			Next: "this is a bug in Weir; report it with the archive of weir sysdump; the warning ends when the agent restarts",
		})
	}
	return fresh
}

// effectOf describes what clients notice of a plan. It leaves out the parts that a failed write changes.
func effectOf(s *loadbalancer.Service) string {
	text := fmt.Appendln(nil, s.AffinitySeconds, s.Health, s.Routed)
	for _, f := range slices.Concat(s.Frontends, s.Exposed) {
		text = fmt.Appendln(text, f.Frontend, f.Backends.Used(), f.Clients)
		if o := f.Outside; o != nil {
			text = fmt.Appendln(text, o.Backends.Used(), o.Clients, o.LocalOnly, o.Direct)
		}
	}
	return string(text)
}
