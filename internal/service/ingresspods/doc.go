// Package ingresspods parses the setting ingress-pods. Weir has no gateway of its own, so the entity
// ingress stands for the pods of the one that the administrator names.
//
// An Entry is a namespace and some labels.
//
// # Neighbours
//
// pkg/policy/k8s adds the entries to the entity, and pkg/service/cell warns of those that match no
// pod.
//
// # Rules
//
// The namespace is required, so a tenant gains nothing by copying a label.
package ingresspods
