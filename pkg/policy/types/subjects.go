package types

import "github.com/weirnet/weir/pkg/labels"

// SubjectIndex finds the policies of a pod or node without trying each policy. It is immutable.
type SubjectIndex struct {
	policies []*Policy
	subjects *labels.SelectorIndex
}

// NewSubjectIndex returns an index of some policies.
func NewSubjectIndex(policies []*Policy) *SubjectIndex {
	subjects := make([]labels.Selector, len(policies))
	for i, p := range policies {
		subjects[i] = p.Subject
	}
	return &SubjectIndex{policies, labels.NewSelectorIndex(subjects)}
}

// Candidates returns, in their order, all policies whose Subject matches the labels, and a few others.
func (x *SubjectIndex) Candidates(ls labels.LabelArray) []*Policy {
	return x.at(x.subjects.Candidates(ls))
}

// WiderCandidates returns, in their order, all policies whose Subject follows from a selector, and a few others.
func (x *SubjectIndex) WiderCandidates(s labels.Selector) []*Policy {
	return x.at(x.subjects.WiderCandidates(s))
}

func (x *SubjectIndex) at(positions []int) []*Policy {
	policies := make([]*Policy, len(positions))
	for i, position := range positions {
		policies[i] = x.policies[position]
	}
	return policies
}
