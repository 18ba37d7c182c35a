// Package census tells the workloads that are gone from those that are only idle.
//
// A workload is gone if no pod, no template and no recorded connection matches its selector. Removing a rule can cause
// an outage, so each doubt counts as "not gone":
//
//   - Only a selector for one namespace of the own cluster can be gone. Any other may be waiting for future namespaces.
//   - A namespace that would have to be guessed is UnknownNamespace, in which nothing is gone.
//   - Only the labels that name the workload count. A record lacks those of a release, and a template those that a controller adds.
//   - In a namespace that exists, it must name a workload. A rule for all pods, or for a label by which pods opt in, stays.
//
// Package amend removes the rules.
package census
