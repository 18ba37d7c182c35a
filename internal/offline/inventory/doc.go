// Package inventory reads from a cluster's objects what its traffic cannot show: which pods are present, which labels
// stay with a workload, which ports are probed, public or called by the API server, and which CronJobs and policies exist.
// A nil Inventory knows nothing.
//
// A call to an outside backend of a Service without a selector counts for all present addresses of that Service.
//
// The controller of a route is the only workload that takes calls from outside, and that calls the pods of such
// backends directly and few other pods.
//
// One pod shows no calls between replicas. So Unseen warns of a StatefulSet with one replica, and of a single pod that
// stands behind a Service and whose owner is not of a built-in kind, such as an operator's database.
package inventory
