// Package opendenials finds the denials of a node that still need somebody's attention.
//
// The history has each denied connection once, and bounds a scan. So the Tracker keeps no list of its own: it judges
// the denied rows again, by the policies and the pods that the node has now. The status, the metric and the Events use
// the result directly. The command and the map get it as marks on the rows of an answer.
//
//	recorder --rows--> Tracker --Count, ByNamespace--> status, metric
//	                    |  |  '--Mark----------------> GetHistory
//	                 Judge '-----Run-----------------> denialevents
//
// A denial is open while the next such call would fail at either end. The Judge asks what the policies say at both.
// The other rows give it Evidence: a later success, or a later run of a client whose pod is gone.
// The rows of departed nodes have the same judge: a reader sends them to any agent (MarkForeign), and the operator hands
// them to one agent, which counts them (Inherit). A reader also sends the calls of which it has heard only one end (Unheard).
//
// In chained mode, another plugin may enforce the NetworkPolicies and drop a call before the server's node sees it.
// So the client's node predicts the denials by Weir's policies at such a server. The call fails whichever engine
// drops it, so the agent need not know whether there is one.
//
// # Rules
//
//   - A row that was not judged, or cannot be, stays open.
//   - Of the runs of a series, only those with a running pod and the newest one have open denials.
//   - A review has a time limit, within which the clients take turns. So a scan delays only its own rows.
//   - While the last hour has no denial, nothing runs, unless denials are predicted.
package opendenials
