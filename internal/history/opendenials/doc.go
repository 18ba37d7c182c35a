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
// # Rules
//
//   - A row that was not judged, or cannot be, stays open.
//   - A review has a time limit, within which the clients take turns. So a scan delays only its own rows.
//   - While the last hour has no denial, nothing runs.
package opendenials
