// Package folder reads a folder of YAML into a world (pkg/offline/simulate), whose
// connections can then be judged without an agent.
//
// # What
//
// Read reads the pods, namespaces, nodes, policies and tests of a folder, and its file
// lab/outside.yaml, which lists outside hosts. It derives pods from workloads. A file or the
// standard input can stand for the folder.
//
// The built-in workloads are Deployment, StatefulSet, DaemonSet, ReplicaSet, ReplicationController, Job and CronJob. A
// custom resource is a workload if its spec has a pod template with an image or beside a selector, as Knative's Service
// and OpenShift's DeploymentConfig have. Without a selector, a warning says that its controller may add labels.
//
// An unknown kind is refused if it is in a network API group of Kubernetes, Cilium or Antrea, or has "Policy" in its
// name. In a repository, the name must contain "NetworkPolicy". Well-known harmless kinds, such as the policies of
// Kyverno, are skipped, and "weir policy validate" counts them.
//
// # Neighbours
//
// pkg/filesource reads the files as an agent would, pkg/offline/testfile the
// tests. cli/internal/workspace calls it.
//
// # Rules
//
// This needs no agent and no root. If an agent would refuse an object, Read fails:
// verdicts from a part of the folder would be wrong. A rendered object that is refused is
// listed in Gaps instead, which the caller must show.
//
// # Try it
//
//	bin/weir policy table examples/shop
package folder
