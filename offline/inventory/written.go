package inventory

import (
	"maps"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// LabelSelector returns the selector as a policy has it.
func (s Selector) LabelSelector() metav1.LabelSelector {
	written := metav1.LabelSelector{}
	if len(s.Labels) > 0 {
		written.MatchLabels = maps.Clone(s.Labels)
	}
	for _, k := range s.With {
		written.MatchExpressions = append(written.MatchExpressions, metav1.LabelSelectorRequirement{Key: k, Operator: metav1.LabelSelectorOpExists})
	}
	for _, k := range s.Without {
		written.MatchExpressions = append(written.MatchExpressions, metav1.LabelSelectorRequirement{Key: k, Operator: metav1.LabelSelectorOpDoesNotExist})
	}
	return written
}
