package suggest

import (
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/inventory"
	"github.com/weirnet/weir/offline/proposal"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/policy/types"
)

// rememberIgnored reads the annotation of an existing policy.
func (m *maker) rememberIgnored(o k8s.Object) {
	m.ignoredBefore[o.Namespace] = append(m.ignoredBefore[o.Namespace], ignoredBy(o)...)
}

func ignoredBy(o k8s.Object) []string {
	meta, _ := inventory.Subject(o)
	return strings.FieldsFunc(meta.Annotations[proposal.IgnoredLabels], func(r rune) bool { return r == ',' || r == ' ' })
}

// noteUnremembered names the keys that later runs will not know, because no new policy is for their pods.
func (m *maker) noteUnremembered() {
	for _, w := range m.groups {
		for _, key := range w.ignored {
			remembers := func(o k8s.Object) bool { return o.Namespace == w.namespace && slices.Contains(ignoredBy(o), key) }
			if !slices.Contains(m.ignoredBefore[w.namespace], key) && !slices.ContainsFunc(m.result.Objects, remembers) {
				m.note("no policy of %s records that the label %s is ignored; for later runs, give one the annotation %s: %[2]s",
					w.namespace, key, proposal.IgnoredLabels)
			}
		}
	}
}

// selectorOptions returns the user's choices for the pods of a namespace or a group, those of earlier runs included.
func (m *maker) selectorOptions(namespace string) inventory.SelectorOptions {
	ignored := slices.Concat(m.opts.IgnoreLabels, m.ignoredBefore[namespace])
	return inventory.SelectorOptions{Ignore: ignored, Keep: m.opts.KeepLabels, Narrow: m.narrowSelectors}
}

// noteIgnored lists the ignored keys that a pod has and the selector of its workload lacks.
func (p *pod) noteIgnored(o inventory.SelectorOptions) {
	w := p.workload
	for _, key := range o.Ignore {
		_, has := p.Labels[key]
		_, isSelected := w.selector.Labels[key]
		if has && !isSelected && o.Ignores(key) && !slices.Contains(w.ignored, key) {
			w.ignored = append(w.ignored, key)
			slices.Sort(w.ignored)
		}
	}
}

// isWidenedNow reports whether this run was asked to ignore a label of a workload, which may be nil.
func (m *maker) isWidenedNow(w *workload) bool {
	return w != nil && slices.ContainsFunc(w.ignored, func(key string) bool { return slices.Contains(m.opts.IgnoreLabels, key) })
}

// discountNarrow hides what kept policies say by an ignored label. That serves the recorded pods but not the next ones,
// so the run adds the wider rules at both ends. The policies themselves stay as they are.
func (m *maker) discountNarrow(kept []*keptPolicy) {
	var widened []*workload
	for _, w := range m.groups {
		if w.ignored != nil {
			widened = append(widened, w)
		}
	}
	if widened == nil {
		return
	}

	isNarrow := func(s labels.Selector) bool {
		return slices.ContainsFunc(widened, func(w *workload) bool { return w.isSplitBy(s) })
	}
	isNarrowPeer := func(p types.Peer) bool { return p.Labels != nil && isNarrow(*p.Labels) }

	for _, k := range kept {
		k.isNarrow = isNarrow(k.before.Subject)

		var rules []types.Rule
		for _, r := range k.before.Rules {
			hasPeers := len(r.Peers) > 0
			if hasPeers && r.Verdict == types.Allow {
				r.Peers = slices.DeleteFunc(slices.Clone(r.Peers), isNarrowPeer)
			}
			if !hasPeers || len(r.Peers) > 0 {
				rules = append(rules, r)
			}
		}
		k.before.Rules = rules
	}
}

// isSplitBy reports whether a selector picks pods of the workload by the value of an ignored label.
func (w *workload) isSplitBy(s labels.Selector) bool {
	asksForIgnored := func(r labels.Requirement) bool { return r.Operator == labels.In && slices.Contains(w.ignored, r.Key) }
	return slices.ContainsFunc(s.Requirements(), asksForIgnored) && w.hasPodIn(s)
}

func (w *workload) hasPodIn(s labels.Selector) bool {
	return slices.ContainsFunc(w.pods, func(p *pod) bool { return s.Matches(p.identity) })
}
