// Package k8s reads policy objects of several dialects from YAML or JSON and translates them to the common rule form of
// pkg/policy/types.
//
// Split cuts a text into documents, Decode makes policy objects of them and Translate makes policies. The dialects are
// NetworkPolicy of networking.k8s.io/v1, the two kinds of pkg/policy/api, and ClusterNetworkPolicy, AdminNetworkPolicy
// and BaselineAdminNetworkPolicy of policy.networking.k8s.io. Policies can refer to other objects than pods: CIDR
// groups, services and nodes. Translate gets these as References, and also returns which of them a policy depends on.
//
// Calico's kinds are for the commands without an agent. Only Document.Calico decodes them, so Decode, Check and
// IsPolicy keep them from every agent.
//
// Weir has no gateway of its own, so the entity ingress stands for the pods of the one that the administrator names in
// the setting ingress-pods. ParseIngressPods reads its entries, each a namespace and some labels. The namespace is
// required, so a tenant gains nothing by copying a label. pkg/service/cell warns of the entries that match no pod.
//
// # Neighbours
//
// pkg/source/manifest and the REST API supply the texts, and the policies go to pkg/policy/repository. The file
// source also uses Split and Document.Decode for pods, namespaces and nodes.
//
// # Rules
//
// Nothing is ignored: a field that is unknown or not supported yet, a field that is given twice, a value of the wrong
// type and a policy without a rule are refused. The error names file, line, object, field, value and the next step. An
// object is accepted as a whole or not at all. A missing list and an empty one differ (B15); a null field counts as
// missing. Remarks explains such forms. A selector matches hosts outside the cluster, or nodes, only if it names a
// reserved label (B16).
//
// For a refused policy or CIDR group that an API server already holds, FailClosed makes a stand-in. It isolates the
// same pods, leaves out each refused allow rule, and widens each refused deny. A refused restriction, such as
// fromRequires, becomes a deny.
//
// Anchors and merge keys are read; a merge that YAML parsers read differently is refused. A label may be repeated with
// the same value. Only a struct that embeds Partial skips unknown fields; no policy does.
package k8s
