// Package inventory reads from a cluster's objects what its traffic cannot show: which pods are present, which labels
// stay with a workload, which ports are probed, public or called by the API server, and which CronJobs and policies
// exist. A nil Inventory knows nothing.
//
// From these it derives calls that a record may lack. Some are certain enough for a rule, such as those of a route's
// controller (routes.go). The others only cause a warning (unseen.go), because a wrong rule opens more than the user
// wants.
//
// With adds the objects of files, so that a release is judged before it is applied (release.go).
//
// # Selectors
//
// ChooseSelectors chooses the labels by which a policy selects a workload, so that its next pods match too. It takes
// the pods of one namespace, judges each label (labelled_pod.go), and groups replicas and runs into workloads
// (group.go). It begins each selector with the labels that name the workload, and adds others only to separate it from
// its neighbours (choose.go). It judges a label by its value and by the other pods, and has no list of keys for each
// controller: such a list would always lack the next controller.
//
// The choice is pure, and the same for the same pods in any order. A selector matches every pod of its workload. If it
// needs a label that may change, or also matches a neighbour, the workload has a Doubt. The labels of an owner's own
// selector never change, so they separate without one. A neighbour that comes later may match: whoever creates pods in
// a namespace can copy any label anyway, and an outage costs more.
//
// # Configured addresses
//
// FindMentions finds the addresses in the variables, arguments and ConfigMaps of a pod, and the Inventory resolves them
// to Services. They show calls that are too rare for a record. They are precise, but cover only about half of all
// calls, because addresses also live in code, Secrets and databases. So they cause warnings, and a rule only on
// request. No Secret is read. Of a value, only host and port are passed on, and text that may be a password is never
// taken for either.
//
// # Name servers
//
// FindNameServers finds the cluster's name servers in a record, where they are not the usual pods kube-dns. A rule for
// "the cluster's DNS" applies to pods that made no recorded query, so one pod's query opens something for all others.
// Therefore only a server that no tenant can run counts: a link-local address, the pod's own node, or a backend of a
// Service in kube-system. A pod that asks 8.8.8.8 opens nothing for the others.
//
// The queries of kube-system show no server. The cluster's own name servers ask their upstream from there, and a rule
// for that one would let every pod go around them.
//
// offline/suggest and the opening of offline/denials allow these servers, and only on port 53: at a link-local address,
// clouds serve credentials on another port.
package inventory
