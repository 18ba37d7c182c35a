// Package suggest makes narrow policies that let recorded flows pass, now and after ordinary changes.
//
// # What
//
// From takes events in the form of the monitor and returns policy objects. It makes one
// policy for each workload, whose selector package selectors chooses. The policy isolates the
// pods in the directions in which events have a verdict, and allows the flows that passed, and
// DNS if asked. Events of the proxy become HTTP and DNS rules, and an address that the pods
// looked up becomes toFQDNs. With the objects of a cluster, it also allows the calls that are
// rare but certain, such as those of a webhook.
//
// A later run can keep the earlier suggestions (earlier.go). It then replays the record against them, and adds rules only
// for what they deny (grow.go), so that a short record takes nothing away and the user's edits stay.
//
// A coarse namespace gets one policy instead (coarse.go), whose rules join the flows of its workloads. The earlier
// suggestions decide which namespaces are coarse (levels.go).
//
// For a group of namespaces, selectors leave out the labels that contain a namespace's name or number, such as
// app.kubernetes.io/instance: pr-101. A range of random ports gets a margin at both ends. No margin suffices for a
// server that counts upwards, so consecutive ports get only a warning, and ports used in rising order get a range and
// a warning.
//
// A port counts as random if it is 10000 or higher and was used for less than a minute. Three such ports of one peer
// get a warning, and ten a range. A client on the pod's own node is taken for the kubelet if it used no cluster IP, and
// the port has a probe or the pod's probes are unknown.
//
// Between pods, an undeclared port of the ephemeral range gets a warning, and a second one that whole range (ephemeral.go).
//
// A label that the user has ignored stays so in its namespace, by an annotation of the policies (ignored.go).
//
// Port ranges that touch are merged, and a name that a pattern covers is left out. A host port that only pods have used
// is not public. Pods of the same node reach it from the node's bridge, which only the entity world of its family
// matches.
//
// New policies for a folder, or beside shared rules, are CiliumNetworkPolicies, so that no later rule changes their
// kind. When policies are replaced, one is superseded if its pods have another, or if its kind cannot express its
// rules. With the objects of a cluster, the warnings leave out workloads that are gone.
//
// A scraper calls the same port of at least three workloads, without a Service, and beyond its own namespace. Its line
// "stays open" has its port and namespaces. Beside shared rules, a NetworkPolicy keeps its own rules for DNS and
// scrapes, because another plugin may enforce it.
//
// If a NetworkPolicy must allow an outside host by its address, the rule's comment has the host's name. The calls that a
// cluster's objects declare are added even if --keep-label limits the input to the recent flows.
//
// # Neighbours
//
// api/v1/gen is the form of events; "weir policy suggest" reads them and prints
// the objects; policy/k8s translates them like any other.
//
// # Rules
//
// Pure, and the same output for the same flows in any order. A flow that one end denied
// is not allowed; a flow that passed only in audit mode is allowed, with a note. Pods are
// distinguished only by their labels: all replicas may do what one of them did. If no
// event has a verdict for a direction of some pods, there is no policy for that
// direction. If a rule cannot be exact, it allows more, with a note.
//
// # Try it
//
//	go test ./pkg/offline/suggest
package suggest
