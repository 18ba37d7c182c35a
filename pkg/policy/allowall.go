package policy

import (
	"slices"

	"github.com/weirnet/weir/pkg/policy/allowall"
	"github.com/weirnet/weir/pkg/policy/types"
)

// isSwitch reports whether a rule is the emergency switch. A narrower rule under that name is an ordinary one.
func isSwitch(r ResolvedRule) bool {
	return allowall.Is(r.Ref.Resource) && r.Verdict == types.Allow && r.anybody() && r.Ports == nil && r.L7 == nil
}

// takeSwitch removes the emergency switch from the rules, and returns its verdict; nil: there is none.
// As a rule it would compete with the others, and verdicts would name it although they allow the call too.
func (d *DirectionPolicy) takeSwitch(numberOf func(types.RuleRef) types.RuleID) *Default {
	i := slices.IndexFunc(d.Rules, isSwitch)
	if i < 0 {
		return nil
	}

	ref := d.Rules[i].Ref
	d.Rules = slices.DeleteFunc(d.Rules, isSwitch)
	return &Default{Verdict: types.Allow, Ref: ref, ID: numberOf(ref)}
}

// applySwitch puts the switch in the place of all that denies for the lack of a rule: the default, a conflict of
// parsers, and the denies of TierBaseline, which every allow of TierNormal overrides.
func (d *DirectionPolicy) applySwitch(allow *Default) {
	d.hasSwitch = true
	if d.Default.Verdict == types.Deny {
		d.Default = *allow
	}
	if d.Conflict != nil {
		d.Conflict = allow
	}

	for i := range d.Rules {
		if r := &d.Rules[i]; r.Tier == types.TierBaseline && r.Verdict == types.Deny {
			r.Verdict = types.Allow
			r.Ref, r.ID = allow.Ref, allow.ID
		}
	}
}
