package lint

import (
	"slices"

	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/otherengine"
	"github.com/weirnet/weir/pkg/policy/types"
)

// noteForEngine remembers what the matches of a packet mean to a plugin that enforces only some kinds.
func (w *watch) noteForEngine(ms []policy.Match) {
	if ms[0].IsOnlyOfEngine() {
		for _, m := range ms[1:] {
			if m.Ref.Kind == types.KindPolicy {
				w.of(m.Ref, m.Entry.Rule).blocker = ms[0].Ref.Engine
			}
		}
		return
	}

	// That plugin needs its own rule for a packet that Weir allows by another kind.
	i := slices.IndexFunc(ms, func(m policy.Match) bool { return m.Ref.Kind == types.KindPolicy && w.engine.Reads(m.Ref.Resource) })
	if i > 0 && ms[0].Entry.Verdict == types.Allow && otherengine.IsNetworkPolicy(ms[i].Ref.Resource) {
		f := w.of(ms[i].Ref, ms[i].Entry.Rule)
		f.decidesAlone = true
		f.decided = f.decided || w.engine.Name != ""
	}
}

// conditionOfRemoval continues the advice to remove a rule that another engine might need.
func conditionOfRemoval(decidesAlone bool) string {
	if !decidesAlone {
		return ""
	}
	return ", unless your CNI plugin enforces NetworkPolicies too, as those of k3s, kind and Calico do"
}

func (f *fate) fixOfOverridden() string {
	if f.blocker != "" {
		return "remove the rule, or move it into a NetworkPolicy, because " + f.blocker + " does not read this kind"
	}
	return "remove the rule, or narrow the deny"
}
