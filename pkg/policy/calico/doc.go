// Package calico holds Calico's objects as they are written, and the language of their selectors.
// Weir judges these kinds offline and never enforces them, so their types are no part of its API.
//
// Policy, Set and Tier are the strict forms of the objects. Parse reads a selector. A network set has known
// labels, so Selector.Matches decides about it at once. For pods, Selector.Terms gives alternatives that
// pkg/labels can match. Input lists what a reader could not judge, so that a comparison can name its changes.
//
// # Neighbours
//
// pkg/policy/k8s decodes the objects and translates the policies, offline/folder collects them, and pkg/policy
// orders their rules.
//
// # Rules
//
// Pure. A selector has at most MaxDepth levels of brackets and MaxTerms alternatives.
package calico
