// Package selectors chooses the labels by which a policy selects a workload, so that its next pods match too.
//
// Choose takes the pods of one namespace. It groups replicas and runs into workloads, begins
// each selector with the labels that name the workload, and adds others only to separate it
// from its neighbours. It judges a label by its value and by the other pods, and has no list of
// keys for each controller: such a list would always lack the next controller.
//
// The naming labels are those of IsNamingKey and those whose value is the owner's name, or else those whose value is in
// the pod's name. A label is a last resort if its value looks generated, holds the pod's name, or is a role or a track,
// if its key names a node or a zone, or if only some pods have it. Keys for versions, revisions and hashes are left out.
// Of the naming labels, those by which the controller and the called Services select the pods come first.
//
// Pods with the same naming labels are also one workload if they have the same connections, or stand behind a Service
// that was called. The name of a Job is left out of selectors.
//
// # Neighbours
//
// Package suggest writes the selectors into policies and remedies.
//
// # Rules
//
// Pure, and the same result for the same pods in any order. A selector matches every pod of its
// workload. If it needs a label that may change, or also matches a neighbour, the workload has a
// Doubt. A neighbour that comes later may match: whoever creates pods in a namespace can copy
// any label anyway, and an outage costs more.
package selectors
