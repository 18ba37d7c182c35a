package lint

import (
	"slices"

	"github.com/weirnet/weir/pkg/labels"
)

// labelKeys checks the keys that the selectors of a policy use.
func (l *linter) labelKeys(p part) {
	l.keysOf(p, p.policy.Subject, p.subjectPath)
	for _, r := range p.rules {
		for i, peer := range r.Peers {
			if peer.Labels != nil {
				l.keysOf(p, *peer.Labels, func() string { return p.peerPath(r, i) })
			}
		}
	}
}

// keysOf checks one selector; path returns its field.
func (l *linter) keysOf(p part, s labels.Selector, path func() string) {
	var changing []labels.Requirement
	for _, r := range s.Requirements() {
		if len(r.Values) > 0 && slices.Contains(labels.ReleaseKeys(), r.Key) {
			changing = append(changing, r)
		}
	}
	if len(changing) > 0 {
		l.report(p, ReleaseLabel, path(), "select by labels that stay, such as app.kubernetes.io/name",
			"the selector depends on %s, but the pods of the next release, run or replica have another value", describe(changing))
	}
}
