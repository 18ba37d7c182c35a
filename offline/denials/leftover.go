package denials

import (
	"slices"

	"github.com/weirnet/weir/offline/proposal"
	"github.com/weirnet/weir/pkg/policy/explain"
	"github.com/weirnet/weir/pkg/policy/types"
)

// leftoversAgainst returns the leftovers that lack a rule for one of some calls. Files alone may just not have the
// supplemented policy, so they give none.
func (p *planner) leftoversAgainst(calls []denial) []proposal.Leftover {
	if !p.Complete {
		return nil
	}

	var ends []*explain.Judgement
	for _, d := range calls {
		if d.verdict.Unjudged == nil {
			ends = slices.Concat(ends, p.denyingEnds(d), p.blockedEnds(d))
		}
	}
	return slices.DeleteFunc(proposal.Leftovers(p.Policies), func(l proposal.Leftover) bool {
		return !slices.ContainsFunc(ends, func(j *explain.Judgement) bool {
			return j.Decider().Kind == types.KindDefaultDeny && slices.Contains(j.Isolating, l.Resource)
		})
	})
}

// completeWithoutLeftovers is complete, but deletes the leftovers that deny a chosen call. A further rule in one would
// mend only that call, and leave the pods cut off from the next.
func (p *planner) completeWithoutLeftovers(chosen, others []denial) (Plan, error) {
	if p.Dismiss {
		return p.dismiss(chosen)
	}

	leftovers := p.leftoversAgainst(chosen)
	if len(leftovers) == 0 {
		return p.complete(chosen, others)
	}

	working, err := p.judge(withBothDNSProtocols(byName(p.all)), p.Policies)
	if err != nil {
		return Plan{}, err
	}
	working = slices.DeleteFunc(working, p.lacksRule)

	p.plan.Leftovers = leftovers
	p.Policies.Policies = slices.DeleteFunc(slices.Clone(p.Policies.Policies), func(policy *types.Policy) bool {
		return slices.ContainsFunc(leftovers, func(l proposal.Leftover) bool { return l.Policy == policy })
	})
	for _, calls := range []*[]denial{&working, &chosen, &others} {
		if *calls, err = p.judgeWith(nil, *calls); err != nil {
			return Plan{}, err
		}
		*calls = slices.DeleteFunc(*calls, func(d denial) bool { return !p.lacksRule(d) })
	}

	// Where other policies isolate the pods too, the calls that only a leftover has allowed need their rules anew.
	for _, d := range working {
		p.moved[d.Key] = true
	}
	return p.complete(append(chosen, working...), others)
}

// lacksRule reports whether Weir denies a call, or another engine that the cluster may have.
func (p *planner) lacksRule(d denial) bool {
	return p.whyStillDenied(d) != nil || len(p.blockedEnds(d)) > 0
}
