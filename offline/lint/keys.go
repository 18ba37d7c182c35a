package lint

import (
	"fmt"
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
	for _, key := range l.known.filter.Hidden(s) {
		l.report(p, IdentityCost, path(), "select by another label if many pods have this one",
			"identities leave out the label %s unless a policy names it; now each of its values makes an identity, in all namespaces, "+
				"and each identity takes entries in the policy maps%s", key, l.known.cost(key))
	}
}

// cost says how many identities a key adds among the known pods; "" if no pod has it.
func (k *known) cost(key string) string {
	text, ok := k.costs[key]
	if ok {
		return text
	}
	with, without, used := map[string]bool{}, map[string]bool{}, false
	for _, p := range k.pods.pods {
		ids, _ := k.filter.Split(p.Labels)
		value, has := p.Labels.Get(labels.SourceK8s, key)
		without[ids.Key()], with[fmt.Sprint(ids.Key(), has, value)], used = true, true, used || has
	}
	if used {
		text = fmt.Sprintf(" (identities of the known pods: %d with the label, %d without)", len(with), len(without))
	}
	k.costs[key] = text
	return text
}
