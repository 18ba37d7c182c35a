package suggest

import (
	"fmt"
	"slices"

	"github.com/weirnet/weir/offline/warnings"
)

// warn takes the subject under which a line of several warnings lists this one.
func (m *maker) warn(kind warnings.Kind, subject, format string, args ...any) {
	m.addWarning(warnings.Warning{Kind: kind, Subject: subject, Text: fmt.Sprintf(format, args...)})
}

// warnOf is warn for a workload. The detail may be empty.
func (m *maker) warnOf(w *workload, kind warnings.Kind, detail, format string, args ...any) {
	subject := w.String()
	if detail != "" {
		subject += " (" + detail + ")"
	}
	m.addWarning(warnings.Warning{Kind: kind, Subject: subject, Text: fmt.Sprintf(format, args...), IsGone: m.isGone(w.pods...)})
}

func (m *maker) addWarning(w warnings.Warning) {
	if m.once(&m.result.Warnings, w.String()) {
		m.result.Proposal.Warnings = append(m.result.Proposal.Warnings, w)
	}
}

func (m *maker) isGone(pods ...*pod) bool {
	mayRun := func(p *pod) bool {
		return p.present || m.nsGroups.isGroup(p.namespace) || !m.inventory.IsGone(p.namespace, p.Owner)
	}
	return len(pods) > 0 && !slices.ContainsFunc(pods, mayRun)
}
