// Package inventory reads from a cluster's objects what its traffic cannot show: which pods are present, which labels
// stay with a workload, which ports are probed, public or called by the API server, and which CronJobs and policies exist.
// A nil Inventory knows nothing.
//
// From these it derives calls that a record may lack. Some are certain enough for a rule, such as those of a route's
// controller (routes.go). The others only cause a warning (unseen.go), because a wrong rule opens more than the user
// wants.
//
// With adds the objects of files, so that a release is judged before it is applied (release.go).
package inventory
