package policy

import (
	"slices"

	"github.com/weirnet/weir/pkg/policy/otherengine"
	"github.com/weirnet/weir/pkg/policy/types"
)

// Beside returns the policy for a subject that another engine governs too.
func (sp *SelectorPolicy) Beside(engine otherengine.Engine, policies []*types.Policy) *SelectorPolicy {
	out := *sp
	out.Subject.Engine = engine
	out.ofEngine = resolveForEngine(out.Subject, policies, func(types.RuleRef) types.RuleID { return 0 })
	return &out
}

// resolveForEngine returns the policy that the subject's other engine enforces, or nil if there is none.
// Only Matching asks that policy. It is no part of a map state, because the engine drops its packets itself.
func resolveForEngine(s Subject, policies []*types.Policy, numberOf func(types.RuleRef) types.RuleID) *SelectorPolicy {
	engine := s.Engine
	if engine.Name == "" {
		return nil
	}
	own := slices.DeleteFunc(engine.Policies(policies), func(p *types.Policy) bool { return !p.Selects(s.Labels) })
	if len(own) == 0 {
		return nil
	}

	s.Engine = otherengine.Engine{}
	s.Enforcement = types.EnforcementNode // the engine does not know Weir's modes
	return Resolve(s, own, types.ModeDefault, func(ref types.RuleRef) types.RuleID {
		ref.Engine = engine.Name
		return numberOf(ref)
	})
}

// RulesOnlyOfEngine returns the Baseline rules that still decide in the other engine, although a policy of a kind that
// it ignores has replaced them in Weir.
func (sp *SelectorPolicy) RulesOnlyOfEngine(dir types.Direction) []ResolvedRule {
	if sp.ofEngine == nil || len(sp.Direction(dir).Isolating) == 0 {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(sp.ofEngine.Direction(dir).Rules), func(r ResolvedRule) bool {
		return r.Tier <= types.TierNormal || !slices.Contains(sp.Subject.Engine.Kinds, r.Ref.Resource.Kind)
	})
}

// IsOnlyOfEngine reports whether a match is a denial of the other engine, which Weir's own verdict follows.
func (m Match) IsOnlyOfEngine() bool { return m.Ref.Engine != "" && !m.EngineDeniesToo }

// withEngineVerdict puts a denial of the other engine before Weir's own matches, because it holds in audit mode too.
// A deny rule of Weir stays first: somebody has written it on purpose, and no further rule would help.
func (sp *SelectorPolicy) withEngineVerdict(own []Match, theirs Match) []Match {
	if theirs.Entry.Verdict != types.Deny {
		return own
	}

	engine := sp.Subject.Engine
	isSameTierRule := func(m Match) bool {
		return slices.Contains(engine.Kinds, m.Ref.Resource.Kind) && m.Ref.Key() == theirs.Ref.Key()
	}

	first := &own[0]
	if first.Entry.Verdict == types.Deny && first.Ref.Kind == types.KindPolicy {
		first.EngineDeniesToo = true
		if isSameTierRule(*first) {
			first.Ref.Engine = engine.Name
			first.Entry.Rule = theirs.Entry.Rule
		}
		return own
	}

	own = slices.DeleteFunc(own, isSameTierRule)
	theirs.Ref.Engine = engine.Name
	return slices.Insert(own, 0, theirs)
}
