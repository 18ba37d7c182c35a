package simulate

import (
	"slices"
	"sync"

	"github.com/weirnet/weir/offline/rulediff"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/types"
)

// UnmatchedChange is a policy that changes for pods that the input does not have, such as
// those of another team's namespace. No verdict can show such a change.
type UnmatchedChange struct {
	Policy  string `json:"policy"` // with its place
	MayOpen bool   `json:"mayOpen"`
	// Reason is set if something else keeps verdicts from showing the change. It continues a sentence about Policy.
	Reason string `json:"reason,omitempty"`
	// File and Line are set together with Reason.
	File string `json:"-"`
	Line int    `json:"-"`
	// NoEffect says that the policy selects no pod on either side, for that Reason.
	NoEffect bool `json:"-"`
}

// clause is the smallest part of a policy: its isolation in a direction, or a rule for one
// peer and one port. Clauses stay equal if policies are renamed, split or merged.
type clause struct {
	subject, peer string // keys; an isolation has no peer
	direction     types.Direction
	verdict       types.Verdict
	port          types.Port // zero: all
	rank          rank
	request       string // one element of an L7 part; empty: all traffic
}

// rank is the place of a clause among the others, as far as it matters.
type rank struct {
	tier     types.Tier
	priority uint16
	position int
	order    types.Order // of Calico's policies, whose names break ties
	name     string
}

// rankOf returns the rank of the i-th rule of a policy.
func rankOf(p *types.Policy, i int) rank {
	r := &p.Rules[i]
	if p.Order == nil {
		return rank{tier: r.Tier, priority: r.Priority, position: r.Ref.Index * bit(r.Tier != types.TierNormal)}
	}
	return rank{tier: r.Tier, position: r.Ref.Order.Run, order: *p.Order, name: p.Resource.Name}
}

// eachClause visits the clauses of a policy.
func eachClause(p *types.Policy, visit func(clause, types.Peer)) {
	var end rank // the other kinds isolate in the tier default
	if p.Order != nil && p.Order.Tier != types.DefaultOrder.Tier {
		end.order = types.Order{Tier: p.Order.Tier, TierOrder: p.Order.TierOrder}
	}
	for dir, isolates := range [...]bool{types.Ingress: p.IsolatesIngress, types.Egress: p.IsolatesEgress} {
		if isolates {
			visit(clause{subject: p.Subject.Key(), direction: types.Direction(dir), verdict: types.Deny, rank: end}, types.Peer{})
		}
	}
	for i, r := range p.Rules {
		if r.Peers == nil {
			r.Peers = []types.Peer{{Entity: types.EntityAll}}
		}
		if r.Ports == nil {
			r.Ports = []types.Port{{}}
		}
		rank := rankOf(p, i)
		requests := []string{""}
		if r.L7 != nil {
			requests = requestsOf(r.L7)
		}
		for _, peer := range r.Peers {
			key := policy.PeerKey(peer)
			for _, port := range r.Ports {
				for _, request := range requests {
					visit(clause{p.Subject.Key(), key, r.Direction, r.Verdict, port, rank, request}, peer)
				}
			}
		}
	}
}

// unmatched lists the policies with a clause that only one cluster has, and whose subject or
// peer matches no pod there, or that may open by hiding a rule for such pods. It also sets Rules.
func (d *differ) unmatched() {
	tied := tiedIn(d.clusters)
	in := make(map[clause]uint8, 8*len(d.clusters[1].world.Policies)) // a bit per cluster
	for i, c := range d.clusters {
		for _, p := range c.world.Policies {
			tied.eachClause(p, func(cl clause, _ types.Peer) { in[cl] |= 1 << i })
		}
	}
	listed, rewritten := map[string]int{}, map[string]bool{}
	sets := sync.OnceValue(func() [2]clauseSet { return d.clauseSets(tied) })
	var only [2][]rulediff.Clause
	for i, c := range slices.Backward(d.clusters) { // the new place of a policy is shown
		closes := [...]types.Verdict{types.Allow, types.Deny}[i] // if it is removed, or added
		unseen := c.unseenRules()
		for _, p := range c.world.Policies {
			tied.eachClause(p, func(cl clause, peer types.Peer) {
				if in[cl] == 1<<i && !rewritten[p.Resource.ID()] {
					rewritten[p.Resource.ID()], d.Rewritten = true, append(d.Rewritten, p.Resource.Placed())
				}
				if in[cl] != 1<<i {
					return
				}
				only[i] = append(only[i], ownedClause{cl, p, peer}.inWords())

				missing := c.world.missingCluster(p, peer)
				isSeen := missing == "" && c.hasPod(p.Subject) && c.hasPeer(peer, p.Resource.Namespace)
				if isSeen && (cl.verdict == closes || !(ownedClause{cl, p, peer}).hidesAny(unseen)) {
					return
				}
				n, ok := listed[p.Resource.ID()]
				if !ok {
					n = len(d.Unmatched)
					listed[p.Resource.ID()], d.Unmatched = n, append(d.Unmatched, UnmatchedChange{Policy: p.Resource.Placed()})
				}
				d.Unmatched[n].MayOpen = d.Unmatched[n].MayOpen || (cl.verdict != closes && d.mayOpenUnseen(sets(), i, ownedClause{cl, p, peer}))
				if u := &d.Unmatched[n]; missing != "" {
					u.Reason = missingClusterReason(missing)
					u.File, u.Line = p.Resource.File, p.Resource.Line
				}
			})
		}
	}

	if d.To == "" && d.Ports == nil {
		d.Rules = rulediff.Join(only[0], only[1])
	}
}

// mayOpenUnseen judges an added allow or a removed deny of cluster i, for which no verdict shows the effect.
func (d *differ) mayOpenUnseen(sets [2]clauseSet, i int, c ownedClause) bool {
	if sets[1].overrides(c) || sets[1-i].anyNear(c, c.impliedBy) {
		return false
	}

	// Pods that are not in the input may be isolated by policies that are not in it either.
	return !d.clusters[i].hasPod(c.of.Subject) || !d.wasUnrestricted(sets[0], c)
}

// hasPod reports whether a selector matches a pod.
func (c *classifier) hasPod(s labels.Selector) bool {
	has, ok := c.inhabited[s.Key()]
	if !ok {
		ids, all := c.Index.Matches(types.Peer{Labels: &s})
		has = len(c.world.Pods) > 0 && (all || len(ids) > 0)
		c.inhabited[s.Key()] = has
	}
	return has
}

// hasPeer reports whether verdicts can show a peer of a policy in a namespace. Addresses, names and
// entities always have an end. A selector that names no namespace needs a pod in another one.
func (c *classifier) hasPeer(peer types.Peer, namespace string) bool {
	if peer.Labels == nil || peer.Name != "" || policy.IsWildcard(peer) {
		return true
	}
	for r := range peer.Labels.All() {
		if r.Source == labels.SourceReserved {
			return true
		}
		if r.Operator == labels.In && (r.Key == labels.KeyPodNamespace || r.Key == labels.KeyNamespaceName) {
			return c.hasPod(*peer.Labels)
		}
	}
	return c.hasPod(peer.Labels.With(labels.Requirement{Key: labels.KeyPodNamespace, Operator: labels.NotIn, Values: []string{namespace}}))
}
