// Package replay judges recorded flows with the policies of two folders.
//
// # What
//
// A Recording reduces events to distinct connections and requests. Diff lists those whose
// verdict differs between the folders.
//
// # Neighbours
//
// cli/cmd and cli/recording give it the traffic of weir policy diff --replay and unused. Packages suggest,
// denials and staged judge the rows of a history with it (rows.go). offline/simulate resolves the
// policies, and policy/explain judges.
//
// # Rules
//
// Ends have their recorded labels, addresses and DNS names; only named ports and the backends behind a
// recorded load balancer or node port come from the folders. Both directions are judged, whichever node made
// the recording. A record that cannot be judged is counted under its reason.
//
// # Try it
//
//	go test ./offline/replay
package replay
