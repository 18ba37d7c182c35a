// Package metadata gives endpoints the labels and named ports of their pods, and keeps
// them up to date.
//
// # What
//
// Attach waits a short time for the pod to appear, sets the labels, and follows
// the pod and its namespace as long as the endpoint lives. Without a pod the
// endpoint starts as reserved:init, or with the labels of the request.
//
// # Neighbours
//
// Reads the tables of workload; calls Endpoint.SetLabels. endpoint/relabel sets the filter.
//
// # Rules
//
// Labels are read again after every change, so a change between two reads is
// never lost. A pod of another UID, or one that has ended, is not the
// endpoint's pod. When the Pod object is deleted, the labels stay as they are: the
// runtime deletes the endpoint.
//
// # After a restart
//
// A restored endpoint keeps the labels of its record until two things have happened.
// First, all restored endpoints are built, so that no policy in force meets an unknown
// identity. Second, its Pod object is known, and also its Namespace object unless there
// is none. Records of older versions lack the label with the namespace's name; it is
// added.
//
// # Try it
//
//	go test ./pkg/endpoint/metadata
package metadata
