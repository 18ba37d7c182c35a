// Package selectors chooses the labels by which a policy selects a workload, so that its next pods match too.
//
// Choose takes the pods of one namespace. It groups replicas and runs into workloads, begins
// each selector with the labels that name the workload, and adds others only to separate it
// from its neighbours. It judges a label by its value and by the other pods, and has no list of
// keys for each controller: such a list would always lack the next controller.
//
// pod.go judges each label of one pod, group.go joins the pods that are one workload, and choose.go builds the selector.
//
// # Neighbours
//
// Package suggest writes the selectors into policies and remedies.
//
// # Rules
//
// Pure, and the same result for the same pods in any order. A selector matches every pod of its
// workload. If it needs a label that may change, or also matches a neighbour, the workload has a
// Doubt. The labels of an owner's own selector never change, so they separate without one.
// A neighbour that comes later may match: whoever creates pods in a namespace can copy
// any label anyway, and an outage costs more.
package selectors
