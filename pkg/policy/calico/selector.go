package calico

import (
	"slices"

	"github.com/weirnet/weir/pkg/labels"
)

// The labels that Calico adds to a pod. It also copies those of its namespace and service account, with a prefix.
const (
	keyName         = "projectcalico.org/name"
	keyNamespace    = "projectcalico.org/namespace"
	keyAccount      = "projectcalico.org/serviceaccount"
	keyOrchestrator = "projectcalico.org/orchestrator"
	namespacePrefix = "pcns."
	accountPrefix   = "pcsa."
)

// Selector is an expression about the labels of an endpoint or a network set. The zero value matches everything.
type Selector struct {
	kind     nodeKind
	negated  bool
	operands []Selector         // of allOf and anyOf
	test     labels.Requirement // of comparison; the key is Calico's
}

type nodeKind uint8

const (
	allOf nodeKind = iota
	anyOf
	comparison
)

func compare(key string, op labels.Operator, values ...string) Selector {
	slices.Sort(values)
	return Selector{kind: comparison, test: labels.Requirement{Key: key, Operator: op, Values: values}}
}

// InNamespace selects the pods and sets of a namespace.
func InNamespace(name string) Selector { return compare(keyNamespace, labels.In, name) }

// UnderAccount selects the pods that run under one of the service accounts.
func UnderAccount(names []string) Selector {
	return compare(keyAccount, labels.In, slices.Clone(names)...)
}

// And selects what all operands select.
func And(operands ...Selector) Selector { return Selector{kind: allOf, operands: operands} }

// Not selects everything else.
func (s Selector) Not() Selector {
	s.negated = !s.negated
	return s
}

// Matches takes labels by Calico's keys.
func (s Selector) Matches(of map[string]string) bool {
	var holds bool
	switch s.kind {
	case allOf:
		holds = !slices.ContainsFunc(s.operands, func(o Selector) bool { return !o.Matches(of) })
	case anyOf:
		holds = slices.ContainsFunc(s.operands, func(o Selector) bool { return o.Matches(of) })
	case comparison:
		value, has := of[s.test.Key]
		holds = s.test.Accepts(value, has)
	}
	return holds != s.negated
}
