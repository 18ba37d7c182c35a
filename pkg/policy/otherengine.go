package policy

import (
	"slices"

	"github.com/weirnet/weir/internal/otherengine"
	"github.com/weirnet/weir/pkg/policy/types"
)

// Beside returns the policy for a subject that another engine governs too. It is for Weir's own programs.
func (sp *SelectorPolicy) Beside(engine string, policies []*types.Policy) *SelectorPolicy {
	out := *sp
	out.Subject.Engine = engine
	out.ofEngine = resolveForEngine(out.Subject, policies, func(types.RuleRef) types.RuleID { return 0 })
	return &out
}

// resolveForEngine returns the policy that the subject's other engine enforces, or nil if there is none.
// Only Matching asks that policy. It is no part of a map state, because the engine drops its packets itself.
func resolveForEngine(s Subject, policies []*types.Policy, numberOf func(types.RuleRef) types.RuleID) *SelectorPolicy {
	engine := s.Engine
	if engine == "" {
		return nil
	}
	own := slices.DeleteFunc(otherengine.Policies(policies), func(p *types.Policy) bool { return !p.Selects(s.Labels) })
	if len(own) == 0 {
		return nil
	}

	s.Engine = ""
	s.Enforcement = types.EnforcementNode // the engine does not know Weir's modes
	return Resolve(s, own, types.ModeDefault, func(ref types.RuleRef) types.RuleID {
		ref.Engine = engine
		return numberOf(ref)
	})
}

// withEngineVerdict puts a denial of the other engine before Weir's own matches, because it holds in audit mode too.
// A deny rule of Weir stays first: somebody has written it on purpose, and no further rule would help.
func (sp *SelectorPolicy) withEngineVerdict(own []Match, theirs Match) []Match {
	isDenyRule := own[0].Entry.Verdict == types.Deny && own[0].Ref.Kind == types.KindPolicy
	if theirs.Entry.Verdict != types.Deny || isDenyRule {
		return own
	}

	theirs.Ref.Engine = sp.Subject.Engine
	return slices.Insert(own, 0, theirs)
}
