package lint

import (
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/util/spell"
)

// Severity returns the severity of the code, or Note for an unsure finding.
func (f Finding) Severity() Severity {
	if f.Unsure {
		return Note
	}
	return f.Code.Severity()
}

// absences are the codes that say that something does not exist.
var absences = []Code{NoNamespace, NoSubject, NoPeer, OtherNamespace, UnknownPort, NoReference, NoNamespaceObject}

// doubtAbsences marks the findings that objects outside a partial world could refute.
func (l *linter) doubtAbsences() {
	for i := range l.found {
		f := &l.found[i]
		refutable := l.world.Partial && slices.Contains(absences, f.Code) && !l.typos[f.Reason]
		if refutable && f.Code == NoSubject && l.world.HasAllPodsOf != nil {
			refutable = !l.world.HasAllPodsOf(f.Resource.Namespace)
		}
		f.Unsure = f.Unsure || l.outside[f.Reason] || refutable
	}
}

// mayLookUp reports whether unknown pods of a policy may have a label that gives them a DNS rule for a name.
func (l *linter) mayLookUp(p part, name types.NameMatch) bool {
	own := p.policy.Subject
	if len(podPart(own)) > 0 && l.known.pods.any(own) {
		return false
	}

	return slices.ContainsFunc(l.parts, func(other part) bool {
		return slices.ContainsFunc(other.rules, func(r *types.Rule) bool { return r.L7 != nil && canLookUp(r.L7.DNS, name) }) &&
			contradiction(labels.NewSelector(append(own.Requirements(), other.policy.Subject.Requirements()...)...)) == ""
	})
}

// isTypo reports whether a value differs from a known one only by a slip of one letter. Short
// names and numbered ones often differ that little on purpose.
func isTypo(value string, known []string) bool {
	return len(value) >= 5 && slices.ContainsFunc(known, func(k string) bool {
		if spell.Distance(value, k) != 1 || value[:2] != k[:2] {
			return false
		}
		return !strings.ContainsAny(value+k, "0123456789") && value[len(value)-2] != '-'
	})
}

// reportUnmatched reports a selector that matches no known pod.
func (l *linter) reportUnmatched(p part, c Code, path string, s labels.Selector, effect string) {
	reason := l.lacking(s) + ", so " + effect
	if r, ok := l.unmet(s); ok && l.world.Partial && len(r.Values) == 1 {
		l.typos[reason] = isTypo(r.Values[0], l.valuesOf(r.Key))
	}
	l.report(p, c, path, l.relabel(s), "%s", reason)
}
