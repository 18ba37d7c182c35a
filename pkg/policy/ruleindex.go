package policy

import (
	"iter"
	"sync"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
)

// ruleIndex finds, among the many rules of a direction, those that may select a peer. It is filled at its first use.
type ruleIndex struct {
	rules []ResolvedRule

	once      sync.Once
	selectors *labels.SelectorIndex
	ruleOf    []int // by the position of a selector; ascending
}

// WithRuleIndex returns a policy whose Matching does not try each of many rules. The results stay the same.
// It must come last, because a policy that is derived from this one with other rules tries them all again.
func (sp *SelectorPolicy) WithRuleIndex() *SelectorPolicy {
	if max(len(sp.Ingress.Rules), len(sp.Egress.Rules)) < longList {
		return sp
	}

	out := *sp
	for _, d := range []*DirectionPolicy{&out.Ingress, &out.Egress} {
		if len(d.Rules) >= longList {
			d.index = &ruleIndex{rules: d.Rules}
		}
	}
	return &out
}

func (x *ruleIndex) fill() {
	var selectors []labels.Selector
	for i := range x.rules {
		own := []labels.Selector{{}} // always a candidate
		if r := &x.rules[i]; r.Peers != nil && r.list == nil && r.planes == nil {
			own = selectorsOf(r.Peers)
		}

		for _, s := range own {
			selectors = append(selectors, s)
			x.ruleOf = append(x.ruleOf, i)
		}
	}
	x.selectors = labels.NewSelectorIndex(selectors)
}

// isFor reports whether the index was made for these rules. Rules are never changed in place.
func (x *ruleIndex) isFor(rules []ResolvedRule) bool {
	return x != nil && len(rules) == len(x.rules) && &rules[0] == &x.rules[0]
}

// rulesThatMaySelect yields, in their order, the rules that may have a line for one of the two identities of a peer.
func (d *DirectionPolicy) rulesThatMaySelect(x *Index, id, prefixID identity.NumericIdentity) iter.Seq[*ResolvedRule] {
	return func(yield func(*ResolvedRule) bool) {
		if !d.index.isFor(d.Rules) {
			for i := range d.Rules {
				if !yield(&d.Rules[i]) {
					return
				}
			}
			return
		}

		d.index.once.Do(d.index.fill)
		last := -1
		for _, position := range d.index.selectors.Candidates(x.labelsOfPeer(id, prefixID)) {
			i := d.index.ruleOf[position]
			if i != last && !yield(&d.Rules[i]) {
				return
			}
			last = i
		}
	}
}

// labelsOfPeer returns all labels by which a rule can select a peer, also for its named ports.
func (x *Index) labelsOfPeer(id, prefixID identity.NumericIdentity) (all []labels.Label) {
	if prefixID == 0 && !x.get(id).hasPrefix() {
		all, _ = x.Labels(id)
		return all
	}

	for _, each := range x.podsOf([]identity.NumericIdentity{id, prefixID}) {
		own, _ := x.Labels(each)
		all = append(all, own...)
	}
	return all
}

func (k *known) hasPrefix() bool { return k != nil && k.prefix.IsValid() }
