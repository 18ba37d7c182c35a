// Package status reports on each stored policy whether Weir accepts it.
//
// # What
//
// Run watches the policy kinds. It sets the condition Valid, and makes an Event for a wrong
// object. A NetworkPolicy has no status, so it gets only the Event. Enforced counts the
// WeirNodes that have reached the resource version of a policy, and do not merely audit it.
// A node has reached a version once that version is in all its kernel maps. The WeirNode of a deleted
// Node does not count. A policy that any node has closed (pkg/policy/budget) is not enforced.
// Run also deletes the policy of "weir policy learn" after its deadline.
//
// # Neighbours
//
// pkg/policy/k8s judges the objects.
//
// # Rules
//
// A change of the status alone causes no write of Valid, so two writers that disagree cannot keep
// each other busy. An Event's name is a hash of object and message, so replicas make it
// only once.
//
// Agents report only the versions of which k8s.BeginsRollout is true. So one policy costs one write
// for each node, however often its status changes.
//
// # Try it
//
//	kubectl get ciliumnetworkpolicies
package status
