package inventory

import (
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/offline/warnings"
)

// builtInOwners are the kinds of Kubernetes itself that own pods.
var builtInOwners = []string{"Deployment", "ReplicaSet", "ReplicationController", "StatefulSet", "DaemonSet", "Job", "CronJob", "Node"}

// Unseen warns of the workloads of a namespace (empty: of all) that may have connections which the record lacks.
func (inv *Inventory) Unseen(connections []*traffic.Connection, namespace string) (list warnings.List) {
	if inv == nil {
		return nil
	}

	called := map[name]bool{}
	wasCalled := map[name]bool{}
	hasPeers := map[name]bool{}
	for _, c := range connections {
		client, server := name{c.From.Namespace(), c.From.Workload}, name{c.To.Namespace(), c.To.Workload}
		called[client], wasCalled[server] = true, true
		if client == server {
			hasPeers[client] = true
		}
	}

	for at, members := range inv.byOwner(namespace) {
		o, hasTemplate := inv.owners[at]
		isIdle := hasTemplate && len(inv.pods) > 0 && !slices.ContainsFunc(members, Member.runs)
		isOperatorsServer := !slices.ContainsFunc(builtInOwners, at.is) && len(members[0].Ports) > 0

		switch {
		case o.schedule != "" && (called[at] || inv.hasRunByHand(at, connections)):
		case o.schedule != "":
			subject := fmt.Sprintf("%s (%q)", at, o.schedule)
			text := "the CronJob " + subject + " has no connection in the record; if it needs one, wait for its next run"
			list = append(list, warnings.Warning{Kind: warnings.IdleCronJob, Subject: subject, Text: text, Namespace: at.namespace})
		case isIdle && !called[at] && !wasCalled[at]:
			list.AddOf(at.namespace, warnings.NotRun, at.String())
		// One pod shows no calls between replicas. A StatefulSet or an operator's database will make them once it has a second.
		case hasPeers[at]:
		case at.is("StatefulSet") && o.isSingle:
			list.AddOf(at.namespace, warnings.SingleReplica, at.String())
		case isOperatorsServer && len(members) == 1 && members[0].runs():
			list.AddOf(at.namespace, warnings.SingleInstance, at.String())
		}
	}

	for at, o := range inv.owners {
		// A DaemonSet also calls from the other nodes, where it is no probe.
		if o.pod.HostNetwork && !at.is("DaemonSet") && at.workload != "Deployment/weir-operator" {
			list.AddOf(at.namespace, warnings.HostNetwork, at.String())
		}
	}
	return list
}

// UnseenStarts warns of the lasting workloads of which no pod is known to have started since the record began.
func (inv *Inventory) UnseenStarts(connections []*traffic.Connection, namespace string, begin time.Time,
	startedAt func(Pod) time.Time) (list warnings.List) {
	if inv == nil || len(inv.pods) == 0 {
		return nil
	}

	// A workload without pods has started within the record if it was silent at first.
	activeAtFirst := map[name]bool{}
	for _, c := range connections {
		if c.First.Sub(begin) < time.Minute {
			activeAtFirst[name{c.From.Namespace(), c.From.Workload}] = true
			activeAtFirst[name{c.To.Namespace(), c.To.Workload}] = true
		}
	}

	isNew := func(m Member) bool { return m.pod != nil && startedAt(m.pod.Pod).After(begin) }
	runsOnce := func(c corev1.Container) bool { return c.RestartPolicy == nil }
	for at, members := range inv.byOwner(namespace) {
		o, hasTemplate := inv.owners[at]
		hasRun := slices.ContainsFunc(members, Member.runs) || (hasTemplate && activeAtFirst[at])

		switch {
		case at.is("Job"), at.is("CronJob"), !hasRun, slices.ContainsFunc(members, isNew):
		case slices.ContainsFunc(slices.Concat(o.pod.InitContainers, members[0].spec.InitContainers), runsOnce):
			list.AddOf(at.namespace, warnings.UnseenInit, at.String())
		default:
			list.AddOf(at.namespace, warnings.UnseenStart, at.String())
		}
	}
	return list
}

// byOwner leaves out the pods that have none.
func (inv *Inventory) byOwner(namespace string) map[name][]Member {
	owned := map[name][]Member{}
	for own, members := range inv.members {
		for _, m := range members {
			if at := (name{own, m.Owner}); m.Owner != "" && (namespace == "" || own == namespace) {
				owned[at] = append(owned[at], m)
			}
		}
	}
	return owned
}
