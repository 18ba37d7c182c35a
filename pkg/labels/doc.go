// Package labels has labels, their canonical forms, selectors, and the filter that
// chooses the identity-relevant labels.
//
// # What
//
// A Label is source:key=value. A LabelArray is a sorted, immutable set whose
// Key is one unambiguous string. A Selector is a list of requirements. A Filter splits a
// set into identity-relevant labels and informational ones. A SelectorIndex finds, among many
// selectors, those that may match a set.
//
// # Neighbours
//
// Read by most other packages; it imports nothing of the project.
//
// # Rules
//
// Two sets have the same Key exactly when they are equal, whatever bytes their
// keys and values hold. Only PodLabels makes the set of a pod. It makes sure that a pod's
// author cannot set labels of the reserved source, nor the labels for namespace, service
// account, cluster and labels of the namespace.
//
// # Try it
//
//	go test ./pkg/labels
package labels
