package denials

import (
	"errors"
	"fmt"
	"slices"

	"github.com/weirnet/weir/offline/staged"
	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/util/spell"
)

// DismissalPrefix begins the name of a policy with deny rules. No later suggestion takes it for one of its own.
const DismissalPrefix = "dismiss-"

// dismiss adds a deny rule for each chosen call that lacks a rule. A deny wins over every allow,
// so a call gets none if that would also cut one that works.
func (p *planner) dismiss(chosen []denial) (Plan, error) {
	judged, err := p.judge(slices.Concat(p.all, p.expectedConnections()), p.Policies)
	if err != nil {
		return Plan{}, err
	}
	working := slices.DeleteFunc(judged, func(d denial) bool {
		mayPass := d.verdict.Unjudged != nil || (d.verdict.Verdict == types.Allow && !p.isBlocked(d))
		return !mayPass || (!d.Passed() && p.lacksRule(d))
	})

	for _, d := range chosen {
		if !p.lacksRule(d) || staged.IsDismissed(d.verdict) {
			continue
		}

		additions, err := p.denyRulesFor(d, working)
		if err != nil {
			p.warn("%s is not dismissed: %v", d, err)
			continue
		}

		line := Allowed{Port: d.Ports(), Last: d.Last, Place: p.configured[d.Key].Place, At: []string{additions[0].Direction.String()}}
		line.From, line.To = d.Names()
		p.plan.list(line)
		p.plan.Additions = append(p.plan.Additions, additions...)
	}

	p.plan.Dismissed, p.plan.Allowed = p.plan.Allowed, nil
	p.plan.Warnings = sortedOnce(p.plan.Warnings)
	return p.plan, nil
}

// expectedConnections returns those that the objects of the cluster name, as far as their clients are known.
func (p *planner) expectedConnections() (all []*traffic.Connection) {
	examples := p.Cluster.NewExamples(p.Policies.Cluster)
	for _, call := range p.Cluster.ExpectedCalls(p.all) {
		if call.HasClient() {
			all = append(all, examples.Of(call)...)
		}
	}
	return all
}

// denyRulesFor returns at least one rule, at an end that denies the call already. It prefers the server's,
// because a client's team could take its own away.
func (p *planner) denyRulesFor(d denial, working []denial) (all []Addition, err error) {
	switch {
	case d.verdict.Unjudged != nil:
		return nil, d.verdict.Unjudged
	case d.Widened():
		return nil, errors.New("the history has summed many connections up in it, so write its rule by hand")
	case d.Request != history.Request{}, len(d.To.Names) > 0:
		return nil, errors.New("a deny rule can name neither a request nor a DNS name")
	}

	direction := types.Egress
	for _, j := range slices.Concat(p.denyingEnds(d), p.blockedEnds(d)) {
		if j.Direction == types.Ingress {
			direction = types.Ingress
		}
	}

	if all, err = p.rulesIn(nil, &d.Row, direction); err != nil {
		return nil, err
	}
	for i := range all {
		all[i].Denies = true
	}

	after, err := p.judgeWith(all, append(slices.Clone(working), d))
	if err != nil {
		return nil, err
	}
	var cut []string
	for _, other := range after {
		switch isDismissed := staged.IsDismissed(other.verdict); {
		case other.Connection == d.Connection && !isDismissed:
			return nil, errors.New("no deny rule was found that matches it")
		case other.Connection != d.Connection && isDismissed:
			cut = append(cut, other.String())
		}
	}
	if cut != nil {
		return nil, fmt.Errorf("its deny rule would also cut %s; write a narrower one by hand", spell.FirstFew(sortedOnce(cut), 3))
	}
	return all, nil
}
