package conditions

import (
	"slices"

	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/policy/allowall"
	"github.com/weirnet/weir/pkg/policy/target"
	"github.com/weirnet/weir/pkg/policy/types"
)

// switchWarnings warns of the emergency switch, and names the policies that it does not override.
func switchWarnings(policies []*types.Policy) []health.Warning {
	if !slices.ContainsFunc(policies, func(p *types.Policy) bool { return allowall.Is(p.Resource) }) {
		return nil
	}

	denies := func(r types.Rule) bool { return r.Verdict == types.Deny && r.Tier != types.TierBaseline }
	var denying []string
	for _, p := range policies {
		if !p.Nodes && slices.ContainsFunc(p.Rules, denies) {
			denying = append(denying, p.Resource.String())
		}
	}
	slices.Sort(denying)

	rest := "no policy for pods has deny rules"
	if denying != nil {
		rest = "deny rules still apply, in " + target.Some(slices.Compact(denying))
	}
	return []health.Warning{{
		Breaks: health.BreaksEnforcement,
		Text:   "the emergency switch " + allowall.Name + " lets all pods talk; " + rest,
		Next:   "weir flows denied --live lists the calls that need it; to enforce again: " + allowall.EndCommand,
	}}
}
