package lint

import (
	"cmp"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/calico"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/util/diagnosis"
)

// A selector of Calico may have alternatives, and each is a part or a peer of its own. So the checks of
// selections look at a whole object, and find a selector dead only if all its alternatives are.

func (p part) isCalico() bool { return p.policy.Order != nil }

// calicoPolicies replaces the checks of text and selection for these kinds. If they are not enforced, it
// removes them from the further checks, so that no rule is called needless because of them.
func (l *linter) calicoPolicies(refs *k8s.References) {
	otherEngine := ""
	if refs != nil && refs.Calico != nil {
		otherEngine = refs.Calico.OtherEngine
	}

	byObject := map[*k8s.Object][]part{}
	for _, p := range l.parts {
		if p.isCalico() {
			byObject[p.object] = append(byObject[p.object], p)
		}
	}

	for _, p := range l.parts {
		parts := byObject[p.object]
		if parts == nil {
			continue
		}
		delete(byObject, p.object)

		if otherEngine != "" {
			l.report(p, notEnforced, "kind", "unless Calico runs there too, write it as a NetworkPolicy, ClusterNetworkPolicy or CiliumNetworkPolicy",
				"the input has %s, which does not enforce Calico's policies", otherEngine)
		}
		l.calicoTypes(p)
		l.calicoSelections(parts)
		l.onlyDenies(parts, types.Ingress)
		l.onlyDenies(parts, types.Egress)
	}

	if otherEngine != "" {
		l.parts = slices.DeleteFunc(l.parts, part.isCalico)
	}
}

// calicoTypes finds rules of a direction to which the policy does not apply.
func (l *linter) calicoTypes(p part) {
	spec := &p.object.Value.(*calico.Policy).Spec
	for dir, name := range []string{types.Ingress: "Ingress", types.Egress: "Egress"} {
		if len(spec.Types) > 0 && !slices.Contains(spec.Types, name) && len(spec.Rules(types.Direction(dir))) > 0 {
			l.report(p, TypesIgnore, "spec."+strings.ToLower(name), "add "+name+" to types, or remove the rules", "types lacks %s, so these rules have no effect", name)
		}
	}
}

func (l *linter) calicoSelections(parts []part) {
	p := parts[0]
	for _, m := range p.missing {
		if m.Parts.Service == apiServerService {
			continue
		}
		mayBeElsewhere := m.Parts.Kind != diagnosis.MissingService || strings.HasPrefix(m.Parts.Service, kubeSystem+"/")
		l.reportUnsure(mayBeElsewhere, func() {
			l.report(p, NoReference, m.Path, m.Parts.Fix, "%s: %s", m.Path, m.Parts.Cause)
		})
	}
	if len(l.world.Pods) == 0 {
		return
	}

	// A selector of a global policy may be meant for host endpoints.
	global := p.object.Namespace == ""
	if !slices.ContainsFunc(parts, func(p part) bool { return l.mayHavePod(p.policy.Subject) }) {
		for _, one := range parts {
			for _, r := range one.rules {
				l.dead[r.Ref.Key()] = true
			}
		}
		l.reportUnsure(global, func() {
			l.reportUnmatched(p, NoSubject, "spec.selector", p.policy.Subject, "the policy selects no pod")
		})
		return
	}

	for _, one := range parts {
		for _, r := range one.rules {
			matches := func(peer types.Peer) bool { return peer.Labels == nil || l.mayHavePod(*peer.Labels) }
			if len(r.Peers) == 0 || slices.ContainsFunc(r.Peers, matches) || l.dead[r.Ref.Key()] {
				continue
			}

			l.dead[r.Ref.Key()] = true
			l.reportUnsure(global, func() { l.reportUnmatched(p, NoPeer, p.peerPath(r, 0), *r.Peers[0].Labels, "the peer matches nobody") })
		}
	}
}

func (l *linter) mayHavePod(s labels.Selector) bool {
	return namesReserved(s) || len(podPart(s)) == 0 || l.known.pods.any(s) || l.known.mayBeSystem(s)
}

// reportUnsure makes notes of the findings of report, if objects that are not judged may refute them.
func (l *linter) reportUnsure(unsure bool, report func()) {
	before := len(l.found)
	report()
	for i := before; i < len(l.found); i++ {
		l.found[i].Unsure = unsure
	}
}

// onlyDenies finds a policy that lists what it denies, while the end of its tier denies all the rest too.
func (l *linter) onlyDenies(parts []part, dir types.Direction) {
	p := parts[0]
	if p.policy.Order.EndPasses {
		return
	}

	var denies bool
	for _, one := range parts {
		for _, r := range one.rules {
			if r.Direction == dir && r.Peers == nil && r.Ports == nil {
				return // it allows, or it is meant to deny everything
			}
			denies = denies || r.Direction == dir
		}
	}

	opens := func(r *types.Rule) bool {
		inTier := (r.Tier == types.TierCalico || r.Tier == types.TierNormal) && cmp.Or(r.Ref.Order, &types.DefaultOrder).Tier == p.policy.Order.Tier
		return inTier && r.Direction == dir && r.Verdict != types.Deny
	}
	letsPass := func(o part) bool {
		return slices.ContainsFunc(o.rules, opens) && slices.ContainsFunc(parts, func(one part) bool { return l.mayShare(one, o) })
	}
	if denies && !slices.ContainsFunc(l.parts, letsPass) {
		l.report(p, DenyOnly, "spec."+dir.String(), "add a last rule with the action Pass or Allow if everything else should stay allowed",
			"the end of tier %s denies all %s of the pods, not only the listed connections, because no rule of that tier allows or passes any",
			p.policy.Order.Tier, dir)
	}
}

// noteCalico records what became of a rule of Calico that matches, but is not the last to decide.
// It returns the match that hides the rule, or nil.
func noteCalico(f *fate, ms []policy.Match, m *policy.Match) (by *policy.Match) {
	switch {
	case ms[0].Ref.Kind == types.KindLocalNode: // no rule is meant for it
		return nil
	case m.Skipped:
		for i := range ms {
			if pass := &ms[i]; pass.Entry.Verdict == types.Pass && !pass.Skipped && pass.Entry.Beats(m.Entry) {
				by = pass
			}
		}
		return by
	case m.Entry.Beats(ms[0].Entry):
		f.decided = true // it has passed the packet on
		return nil
	}
	return &ms[0]
}
