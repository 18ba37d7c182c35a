// Package opendenials finds the denials of a node that still need somebody's attention.
//
// The history has each denied connection once, and bounds a scan. So the Tracker keeps no list of its own: it judges
// the denied rows again, by the policies and the pods that the node has now. The status, the metric and the Events use
// the result directly. The command and the map get it as marks on the rows of an answer.
//
//	recorder --rows--> Tracker --Count, ByNamespace--> status, metric
//	                    |  |  '--Mark----------------> GetHistory
//	                 Judge '-----Run-----------------> EventWriter
//
// A denial is open while the next such call would fail at either end. The Judge asks what the policies say at both. The
// other rows give it Evidence: a later success, or a later run of a client whose pod is gone. The rows of departed
// nodes have the same judge: a reader sends them to any agent (MarkForeign), and the operator hands them to one agent,
// which counts them (Inherit). A reader also sends the calls of which it has heard only one end (Unheard).
//
// In chained mode, another plugin may enforce the NetworkPolicies and drop a call before the server's node sees it. So
// the client's node predicts the denials by Weir's policies at such a server. The call fails whichever engine drops it,
// so the agent need not know whether there is one.
//
// # Rules
//
//   - A row that was not judged, or cannot be, stays open.
//   - Of the runs of a series, only those with a running pod and the newest one have open denials.
//   - A review has a time limit, within which the clients take turns. So a scan delays only its own rows.
//   - While the last hour has no denial, nothing runs, unless denials are predicted.
//
// # Events
//
// An EventWriter tells the teams at both ends of a denied call, by Kubernetes Events. The client gets one, whichever
// end has denied. The server gets one if it has denied a node or a pod of another namespace, because its team cannot
// read the client's. The internet causes none.
//
//   - The tenant of a namespace reads its Events. So they name no pod, Service, policy or node of another namespace,
//     and no path, which may hold a secret. The command has a sealed key for such a call or client.
//   - The server's team learns the caller's namespace, because it needs that for a rule.
//   - The command of an Event allows only the calls that the Event tells.
//   - A workload gets three Events from a node in half an hour, and three more as a server. Jobs and pods without an
//     owner also share a limit for their namespace, because each of them is a workload of its own.
//
// # After a restart
//
// The limits of Events begin anew. An Event that was just written has the same name again, so the API server keeps only
// one.
package opendenials
