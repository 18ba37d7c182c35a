package calico

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/labels"
)

// Limits of a selector when it is multiplied out.
const (
	MaxTerms      = 256 // alternatives
	maxConditions = 128 // of one alternative
)

var (
	errTooMany       = fmt.Errorf("%s: the selector has more than %d alternatives when it is multiplied out; use in {...}, or split it", NotSupported, MaxTerms)
	errTooLong       = fmt.Errorf("%s: the selector joins more than %d conditions by &&; use not in {...}, or split it", NotSupported, maxConditions)
	errAccountLabels = errors.New(NotSupported + ": Weir does not know the labels of service accounts; select them by name")
)

// terms are alternatives, of which each is a conjunction.
type terms [][]labels.Requirement

// Terms returns selectors that together match the same pods, and nothing but pods. There are none if no pod can match.
func (s Selector) Terms() ([]labels.Selector, error) {
	all, err := s.terms(false)
	if err != nil {
		return nil, err
	}

	var out []labels.Selector
	for _, term := range all {
		if !slices.ContainsFunc(term, demandsNamespace) {
			term = append(slices.Clip(term), labels.Requirement{Source: labels.SourceK8s, Key: labels.KeyPodNamespace, Operator: labels.Exists})
		}

		one := labels.NewSelector(term...)
		if !slices.ContainsFunc(out, func(o labels.Selector) bool { return o.Key() == one.Key() }) {
			out = append(out, one)
		}
	}
	return out, nil
}

func demandsNamespace(r labels.Requirement) bool {
	return r.Key == labels.KeyPodNamespace && r.Operator.Demands()
}

// terms moves negations down to the comparisons.
func (s Selector) terms(negated bool) (terms, error) {
	negated = negated != s.negated
	if s.kind == comparison {
		return termsOf(s.test, negated)
	}

	conjunction := (s.kind == allOf) != negated
	out := constant(conjunction)
	for _, operand := range s.operands {
		next, err := operand.terms(negated)
		if err != nil {
			return nil, err
		}

		if conjunction && len(out)*len(next) > MaxTerms {
			return nil, errTooMany
		}
		if conjunction {
			out = product(out, next)
		} else {
			out = append(out, next...)
		}
		if len(out) > MaxTerms {
			return nil, errTooMany
		}
		if slices.ContainsFunc(out, func(term []labels.Requirement) bool { return len(term) > maxConditions }) {
			return nil, errTooLong
		}
	}
	return out, nil
}

func constant(holds bool) terms {
	if holds {
		return terms{nil}
	}
	return nil
}

// termsOf turns a comparison into one about the labels of an identity.
func termsOf(r labels.Requirement, negated bool) (terms, error) {
	if negated {
		r.Operator = r.Operator.Negation()
	}

	switch key, ofNamespace := strings.CutPrefix(r.Key, namespacePrefix); {
	case r.Key == keyOrchestrator:
		return constant(r.Accepts("k8s", true)), nil
	case r.Key == keyNamespace, ofNamespace && (key == keyName || key == labels.NamespaceName):
		r.Key = labels.KeyPodNamespace
	case ofNamespace:
		r.Key = labels.KeyNamespaceLabels + "." + key
	case r.Key == keyAccount, r.Key == accountPrefix+keyName:
		r.Key = labels.KeyServiceAccount
	case strings.HasPrefix(r.Key, accountPrefix):
		return nil, errAccountLabels
	}

	r.Source = labels.SourceK8s
	if r.Key == labels.KeyPodNamespace && (r.Operator == labels.Exists || r.Operator == labels.DoesNotExist) {
		return constant(r.Operator == labels.Exists), nil // every pod has one
	}
	if r.Operator == labels.In && len(r.Values) == 0 {
		return nil, nil
	}
	return terms{{r}}, nil
}

// product returns the terms that match what both a and b match. It leaves out the combinations that plainly contradict
// themselves.
func product(a, b terms) (out terms) {
	for _, x := range a {
		for _, y := range b {
			clashes := func(r labels.Requirement) bool {
				return slices.ContainsFunc(x, func(o labels.Requirement) bool { return excludes(r, o) || excludes(o, r) })
			}
			if !slices.ContainsFunc(y, clashes) {
				out = append(out, slices.Concat(x, y))
			}
		}
	}
	return out
}

// excludes reports whether b accepts nothing of what a lists, or demands a label that a forbids.
func excludes(a, b labels.Requirement) bool {
	switch {
	case a.Key != b.Key:
		return false
	case a.Operator == labels.In:
		return !slices.ContainsFunc(a.Values, func(value string) bool { return b.Accepts(value, true) })
	}
	return a.Operator == labels.DoesNotExist && b.Operator.Demands()
}
