package labels

import (
	"iter"
	"slices"
)

// SelectorIndex finds the selectors that may match a set of labels, without trying each of them. It is immutable.
//
// Nearly every selector requires a label, and is filed under the one that the fewest others require.
// No key is preferred, because one namespace may have most workloads, and each namespace may have the same applications.
type SelectorIndex struct {
	byKey   map[string]*selectorsOfKey
	unfiled []int // they require no label
	size    int
}

// selectorsOfKey has the positions of the selectors that are filed under one key.
type selectorsOfKey struct {
	byValue  map[string][]int
	anyValue []int
}

// NewSelectorIndex returns an index that knows each selector by its position.
func NewSelectorIndex(selectors []Selector) *SelectorIndex {
	demand := countDemand(selectors)

	x := &SelectorIndex{byKey: map[string]*selectorsOfKey{}, size: len(selectors)}
	for i, s := range selectors {
		r := demand.rarest(s)
		if r == nil {
			x.unfiled = append(x.unfiled, i)
			continue
		}

		filed := x.byKey[r.Key]
		if filed == nil {
			filed = &selectorsOfKey{byValue: map[string][]int{}}
			x.byKey[r.Key] = filed
		}

		if r.Operator != In {
			filed.anyValue = append(filed.anyValue, i)
			continue
		}
		for _, value := range r.Values {
			filed.byValue[value] = append(filed.byValue[value], i)
		}
	}
	return x
}

// Candidates returns the positions of all selectors that match the labels, and of a few that do not, in ascending order.
// It ignores the sources of the labels, and takes several values for one key.
func (x *SelectorIndex) Candidates(ls []Label) []int {
	return slices.Compact(slices.Sorted(x.UnsortedCandidates(ls)))
}

// UnsortedCandidates is Candidates for a caller that stops at the first match. It may yield a position several times.
func (x *SelectorIndex) UnsortedCandidates(ls []Label) iter.Seq[int] {
	return func(yield func(int) bool) {
		stops := func(position int) bool { return !yield(position) }
		for _, l := range ls {
			filed := x.byKey[l.Key]
			if filed == nil {
				continue
			}
			if slices.ContainsFunc(filed.byValue[l.Value], stops) || slices.ContainsFunc(filed.anyValue, stops) {
				return
			}
		}

		for _, position := range x.unfiled {
			if stops(position) {
				return
			}
		}
	}
}

// WiderCandidates returns the positions of all selectors that may follow from a narrow one, in ascending order.
// Such a selector requires no label that the narrow one leaves open, and accepts each of its values.
// The two labels that hold the name of a pod's namespace count as one.
func (x *SelectorIndex) WiderCandidates(narrow Selector) []int {
	var required []Label
	for _, r := range narrow.requirements {
		if r.Operator == In && len(r.Values) == 0 { // it matches nothing, so anything follows
			return x.allPositions()
		}

		var value string
		if len(r.Values) > 0 {
			value = r.Values[0]
		}

		if r.Key == KeyPodNamespace || r.Key == KeyNamespaceName {
			required = append(required, Label{Key: KeyPodNamespace, Value: value}, Label{Key: KeyNamespaceName, Value: value})
		} else {
			required = append(required, Label{Key: r.Key, Value: value})
		}
	}
	return x.Candidates(required)
}

func (x *SelectorIndex) allPositions() []int {
	all := make([]int, x.size)
	for i := range all {
		all[i] = i
	}
	return all
}

// demand counts the requirements that only sets with a label meet.
type demand struct {
	ofKey   map[string]int
	ofValue map[[2]string]int // by key and value
}

func countDemand(selectors []Selector) demand {
	d := demand{ofKey: map[string]int{}, ofValue: map[[2]string]int{}}
	for _, s := range selectors {
		for _, r := range s.requirements {
			if r.Operator.Demands() {
				d.ofKey[r.Key]++
			}
			if r.Operator != In {
				continue
			}
			for _, value := range r.Values {
				d.ofValue[[2]string{r.Key, value}]++
			}
		}
	}
	return d
}

// rarest returns the requirement that a selector shares with the fewest others, or nil if it requires no label.
func (d demand) rarest(s Selector) (best *Requirement) {
	var fewest int
	for i := range s.requirements {
		r := &s.requirements[i]
		if !r.Operator.Demands() {
			continue
		}

		if sharing := d.sharing(r); best == nil || sharing < fewest {
			best, fewest = r, sharing
		}
	}
	return best
}

func (d demand) sharing(r *Requirement) (count int) {
	if r.Operator != In {
		return d.ofKey[r.Key]
	}
	for _, value := range r.Values {
		count += d.ofValue[[2]string{r.Key, value}]
	}
	return count
}
