package inventory

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/labels"
)

// serviceIndex finds the Services of a pod without trying each one of its namespace. The nil index has none.
type serviceIndex struct {
	services  []*corev1.Service // those with a selector
	selectors *labels.SelectorIndex
	demanded  map[string][]labels.Label // by key
}

func newServiceIndex(all []corev1.Service) *serviceIndex {
	x := &serviceIndex{demanded: map[string][]labels.Label{}}
	var selectors []labels.Selector
	for i := range all {
		var required []labels.Requirement
		for key, value := range all[i].Spec.Selector {
			required = append(required, labels.Requirement{Key: key, Operator: labels.In, Values: []string{value}})
			x.demanded[key] = append(x.demanded[key], labels.Label{Key: key, Value: value})
		}

		if required != nil {
			x.services = append(x.services, &all[i])
			selectors = append(selectors, labels.NewSelector(required...))
		}
	}

	x.selectors = labels.NewSelectorIndex(selectors)
	return x
}

// ofLabels returns the Services that select a pod with these labels.
func (x *serviceIndex) ofLabels(podLabels set) []*corev1.Service {
	var ls []labels.Label
	for key, value := range podLabels {
		ls = append(ls, labels.Label{Key: key, Value: value})
	}
	return x.find(ls, func(s *corev1.Service) bool { return set(s.Spec.Selector).within(podLabels) })
}

// ofEnd returns the Services that select a recorded pod. An omitted label may have any value.
func (x *serviceIndex) ofEnd(pod *history.End) []*corev1.Service {
	if x == nil {
		return nil
	}

	var ls []labels.Label
	for _, text := range pod.Labels {
		if l, err := labels.Parse(text); err == nil {
			ls = append(ls, l)
		}
	}
	for _, key := range pod.Omitted {
		ls = append(ls, x.demanded[key]...)
	}
	return x.find(ls, func(s *corev1.Service) bool { return selects(s, pod) })
}

// find returns the candidates for some labels that really match, in their order.
func (x *serviceIndex) find(ls []labels.Label, matches func(*corev1.Service) bool) (found []*corev1.Service) {
	if x == nil {
		return nil
	}

	for _, i := range x.selectors.Candidates(ls) {
		if matches(x.services[i]) {
			found = append(found, x.services[i])
		}
	}
	return found
}
