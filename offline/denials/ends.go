package denials

import (
	"errors"
	"fmt"
	"slices"

	"github.com/weirnet/weir/offline/replay"
	"github.com/weirnet/weir/offline/staged"
	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/policy/explain"
	"github.com/weirnet/weir/pkg/policy/learning"
	"github.com/weirnet/weir/pkg/policy/types"
)

// denyingEnds returns the verdicts of the ends that deny a judged connection.
func (p *planner) denyingEnds(d denial) (ends []*explain.Judgement) {
	for _, j := range []*explain.Judgement{d.verdict.Egress, d.verdict.Ingress} {
		if j == nil {
			continue
		}

		// A saved history may come without all policies. So an end that the known ones leave open counts too, but only if it has
		// recorded a denial.
		unexplained := !p.Complete && d.Outcomes[j.Direction] != "" && j.Decider().Kind == types.KindNotIsolated
		if j.Verdict != types.Allow || unexplained {
			ends = append(ends, j)
		}
	}
	return ends
}

// blockedEnds returns the verdicts of the ends at which the NetworkPolicies alone deny. These ends get a rule too, unless
// the cluster is known to have no other engine.
func (p *planner) blockedEnds(d denial) []*explain.Judgement {
	if p.Engine.IsAbsent {
		return nil
	}
	return staged.BlockingEnds(d.plain)
}

// isAdmitted reports whether the NetworkPolicies alone allow a connection in a direction.
func (d denial) isAdmitted(direction types.Direction) bool {
	j := judgementOf(d.plain, direction)
	return d.plain.Unjudged == nil && j != nil && j.Verdict == types.Allow
}

func judgementOf(v replay.Verdict, direction types.Direction) *explain.Judgement {
	if direction == types.Ingress {
		return v.Ingress
	}
	return v.Egress
}

// additionsFor returns no addition if the policies allow the connection. The error says why it must stay denied.
func (p *planner) additionsFor(d denial) (all []Addition, err error) {
	if d.Widened() {
		return nil, errors.New("the history has summed many connections up in it, so write its rule by hand")
	}
	if d.verdict.Unjudged != nil {
		return nil, d.verdict.Unjudged
	}
	if service := p.Cluster.ServiceLacking(d.Example.ToAddr, d.Protocol.String(), d.Port); service != "" {
		return nil, fmt.Errorf("the Service %s has no such port, so no rule would help; correct the client or the Service", service)
	}

	needsLookup := d.verdict.NeedsName
	for _, j := range p.denyingEnds(d) {
		if err := p.obstacle(d, j); err != nil {
			return nil, err
		}

		row := d.Row
		if j.Verdict != types.Allow && j.Proxy == nil { // this end has no rules for requests
			row.Request = history.Request{}
		}
		additions, err := p.rulesFor(&row, j.Direction)
		if err != nil {
			return nil, err
		}

		all = append(all, p.placed(additions, d.isAdmitted(j.Direction))...)
		needsLookup = needsLookup || (len(d.To.Names) > 0 && d.Port != dnsPort)
	}

	forEngine, err := p.rulesForEngine(d)
	all = append(all, forEngine...)
	if err != nil || !needsLookup {
		return all, err
	}
	lookups, err := p.lookupRules(d)
	return append(all, p.placed(lookups, false)...), err
}

// rulesForEngine returns the rules for the ends at which Weir allows a connection, but the NetworkPolicies alone do not.
func (p *planner) rulesForEngine(d denial) (all []Addition, err error) {
	for _, j := range p.blockedEnds(d) {
		// A rule of a NetworkPolicy allows every request, so it would lift Weir's rules for the proxy.
		if own := judgementOf(d.verdict, j.Direction); own.Verdict != types.Allow || own.Proxy != nil {
			continue
		}

		row := d.Row
		row.Request = history.Request{}
		additions, err := p.rulesFor(&row, j.Direction)
		if err != nil {
			return nil, err
		}
		all = append(all, p.placed(additions, false)...)
	}
	return slices.DeleteFunc(all, func(a Addition) bool { return !a.Target.IsNetworkPolicy }), nil
}

// obstacle returns nil if an end denies only because it lacks a rule.
func (p *planner) obstacle(d denial, j *explain.Judgement) error {
	const denyRule = "the deny rule %s decides; narrow or remove that rule"
	switch rule := j.Decider(); {
	case j.Verdict == types.Allow: // the policies that denied it are not known
		if d.Request.Protocol == "" && history.IsPolicyRule(d.Example.Rule) {
			return fmt.Errorf(denyRule, d.Example.Rule)
		}
	case p.isLearning && learning.IsUnopened(d.Example.ToAddr) && !p.asksClusterDNS(d) && p.wasDeniedLast(d):
		return errors.New("learning opens no link-local address; if the workload needs it, write its rule by hand")
	case isBaseline(j) && p.isLearning:
	case isBaseline(j):
		return fmt.Errorf(denyRule+", or override it with weir policy learn", rule)
	case j.Proxy != nil: // rules for requests only allow
	case rule.Kind == types.KindPolicy:
		return fmt.Errorf(denyRule, rule)
	case rule.Kind != types.KindDefaultDeny && rule.Kind != types.KindModeAlways:
		return fmt.Errorf("no missing rule is the cause: %s", rule)
	}
	return nil
}

// wasDeniedLast also holds for a connection that passed weeks ago, before somebody closed it.
func (p *planner) wasDeniedLast(d denial) bool {
	if p.closed == nil {
		p.closed = traffic.FindClosed(p.Record.Rows())
	}
	return !d.Passed() || p.closed.Has(d.Connection)
}

func isBaseline(j *explain.Judgement) bool {
	return j.Rule.Ref.Kind == types.KindPolicy && j.Rule.Tier == types.TierBaseline
}
