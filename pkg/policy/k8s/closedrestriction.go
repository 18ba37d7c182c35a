package k8s

import (
	"slices"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/types"
)

// restrictions returns the denies that stand in for the fields of an allow rule which also limit
// the other rules of its subjects. Leaving the rule out would not do, because any other policy
// could then allow what these fields exclude.
func (c *closer) restrictions(spec, frame fields, s section, place closedRule) (denies []closedRule) {
	rule := s.rules[place.index]
	if !isCilium(c.kind) || rule == nil {
		return nil
	}

	word := s.peerWord()
	place.widened = true
	valid := func(deny fields) bool {
		o, p := c.try(with(frame, s.name+"Deny", []any{deny}))
		place.object = o
		return p != nil
	}

	// No peer can authenticate, so all traffic of the rule is denied.
	if needsAuthentication(rule) || needsAuthentication(spec) {
		peers := c.widen(rule, word, valid)
		deny := place
		deny.peers = peers
		denies = append(denies, deny)
	}

	if required := rule[word+"Requires"]; required != nil && !isEmptyList(required) {
		place.peers = otherPods
		if !valid(fields{word + "Endpoints": required}) {
			valid(fields{word + "Endpoints": []any{fields{}}})
			place.peers = allPods
		}
		denies = append(denies, place)
	}
	return denies
}

func needsAuthentication(f fields) bool {
	given, _ := f["authentication"].(fields)
	isDisabled := len(given) == 1 && given["mode"] == "disabled"
	return f["authentication"] != nil && !isDisabled
}

func isEmptyList(value any) bool {
	members, isList := value.([]any)
	return isList && len(members) == 0
}

// podsOutside returns peers for the pods that fail at least one of the selectors.
func podsOutside(selectors []types.Peer) []types.Peer {
	opposite := map[labels.Operator]labels.Operator{
		labels.In:           labels.NotIn,
		labels.NotIn:        labels.In,
		labels.Exists:       labels.DoesNotExist,
		labels.DoesNotExist: labels.Exists,
	}

	peers := []types.Peer{}
	for _, selector := range selectors {
		for _, r := range selector.Labels.Requirements() {
			r.Operator = opposite[r.Operator]
			failing := labels.NewSelector(r, inSomeNamespace())
			if !slices.ContainsFunc(peers, func(p types.Peer) bool { return p.Labels.Key() == failing.Key() }) {
				peers = append(peers, types.Peer{Labels: &failing})
			}
		}
	}
	return peers
}
