// Package replay judges recorded flows with the policies of two folders.
//
// # What
//
// A Recording reduces events to distinct connections and requests. Diff lists those whose
// verdict differs between the folders.
//
// # Neighbours
//
// weir policy diff --replay reads the events. offline/simulate resolves the policies, and
// policy/explain judges.
//
// # Rules
//
// Ends have their recorded labels, addresses and DNS names; only named ports come from the
// folders. Both directions are judged, whichever node made the recording. A record that
// cannot be judged is counted under its reason.
//
// # Try it
//
//	go test ./pkg/offline/replay
package replay
