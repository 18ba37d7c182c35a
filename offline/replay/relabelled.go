package replay

import (
	"slices"

	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/util/spell"
)

// relabelWarnings names the pods that the new policies select differently because of a change of their labels,
// namespace labels or service account. A replay cannot see that, since its ends keep the recorded labels.
func relabelWarnings(old, now simulate.Sketch) []string {
	now.Filter = now.IdentityFilter()
	old.Filter = now.Filter // a key that only the new policies name is no change of a pod

	former := map[string]labels.LabelArray{}
	for _, p := range old.Pods {
		former[p.Key()] = old.Pod(p).Labels
	}

	var names []string
	for _, p := range now.Pods {
		before, existed := former[p.Key()]
		after := now.Pod(p).Labels
		if existed && !before.Equal(after) && selectsOnlyOne(now.Policies, before, after) {
			names = append(names, spell.Printable(p.Key()))
		}
	}
	if len(names) == 0 {
		return nil
	}

	slices.Sort(names)
	return []string{"policies select " + spell.FirstFew(names, 3) + " differently by their new labels, but the replay uses the recorded ones; " +
		"weir policy diff without --replay shows the effect"}
}

// selectsOnlyOne reports whether a subject or a peer of the policies matches just one of two sets of labels.
func selectsOnlyOne(policies []*types.Policy, a, b labels.LabelArray) bool {
	differs := func(s labels.Selector) bool { return s.Matches(a) != s.Matches(b) }
	peerDiffers := func(p types.Peer) bool { return p.Labels != nil && differs(*p.Labels) }
	ruleDiffers := func(r types.Rule) bool { return slices.ContainsFunc(r.Peers, peerDiffers) }

	return slices.ContainsFunc(policies, func(p *types.Policy) bool {
		return (!p.Nodes && differs(p.Subject)) || slices.ContainsFunc(p.Rules, ruleDiffers)
	})
}
