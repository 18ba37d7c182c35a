package inventory

import (
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/mesh"
)

// NamespaceLabels returns those of each Namespace object. It is empty if these were not read.
func (inv *Inventory) NamespaceLabels() map[string]map[string]string {
	if inv == nil {
		return nil
	}
	return inv.namespaces
}

// LacksNamespace reports whether a namespace is known not to exist. It is false if the namespaces are not known.
func (inv *Inventory) LacksNamespace(namespace string) bool {
	_, exists := inv.NamespaceLabels()[namespace]
	return !exists && len(inv.NamespaceLabels()) > 0 && len(inv.members[namespace]) == 0
}

// IsGone reports whether the pods of an owner, as Kind/name, will not come back. Those of a Job or without an owner may,
// while their namespace lasts.
func (inv *Inventory) IsGone(namespace, owner string) bool {
	if inv == nil || len(inv.pods) == 0 {
		return false
	}
	if inv.LacksNamespace(namespace) {
		return true
	}

	hasObject := slices.ContainsFunc([]string{"Deployment", "StatefulSet", "DaemonSet", "CronJob"}, name{workload: owner}.is)
	return hasObject && !slices.ContainsFunc(inv.members[namespace], func(m Member) bool { return m.Owner == owner })
}

// MayRun reports whether a workload has a pod that runs, or the pods are not known.
func (inv *Inventory) MayRun(w history.Workload) bool {
	if inv == nil || len(inv.pods) == 0 {
		return true
	}
	return slices.ContainsFunc(inv.members[w.Namespace], func(m Member) bool { return m.runs() && m.Workload(w.Namespace) == w })
}

func (m Member) runs() bool { return m.pod != nil && !m.pod.hasEnded }

// HasPod takes namespace/name. It is also true if the pods are not known.
func (inv *Inventory) HasPod(pod string) bool {
	namespace, name, _ := strings.Cut(pod, "/")
	return inv == nil || len(inv.pods) == 0 || slices.ContainsFunc(inv.members[namespace], func(m Member) bool { return m.Name == name })
}

// HasGoneEnd reports whether the client or the server of a connection IsGone.
func (inv *Inventory) HasGoneEnd(c *traffic.Connection) bool {
	isGone := func(e *history.End, pod string) bool {
		return e.Namespace() != "" && mesh.PeerOf(pod) == "" && inv.IsGone(e.Namespace(), e.Workload)
	}
	return isGone(c.From, c.Example.FromPod) || isGone(c.To, c.Example.ToPod)
}
