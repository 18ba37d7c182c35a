package podcopies

import (
	"net/netip"
	"slices"
	"time"

	"github.com/weirnet/weir/pkg/k8s"
	"github.com/weirnet/weir/pkg/k8s/v1alpha1"
	"github.com/weirnet/weir/pkg/mesh"
	"github.com/weirnet/weir/pkg/workload"
)

// How long a gap may last before its first copy. Most close by themselves, and each write reaches all agents.
const (
	relabelPatience = time.Second     // the node has not written a change of the Pod yet
	longestPatience = 5 * time.Second // the pod starts or stops
)

// entry is an endpoint in a slice of the cache.
type entry struct {
	*v1alpha1.Endpoint
	node string
}

func (e entry) isDescribed() bool { return e.Workload != "" }

// gap is a pod of which the entries do not say what its Pod object says.
type gap struct {
	since     time.Time
	lostEntry bool              // the gap began when a node removed the entry, as at the end of each pod
	copy      *v1alpha1.PodCopy // nil: the pod has changed since the last one was made
}

// gaps compares the Pods with the entries. Its maps are by namespace/name, unless they say otherwise.
type gaps struct {
	now     func() time.Time
	pods    map[string]*workload.Pod
	entries map[string][]entry
	open    map[string]*gap

	entriesOn, describedOn map[string]int // by node, without zeros
}

func newGaps(now func() time.Time) gaps {
	return gaps{
		now:         now,
		pods:        map[string]*workload.Pod{},
		entries:     map[string][]entry{},
		open:        map[string]*gap{},
		entriesOn:   map[string]int{},
		describedOn: map[string]int{},
	}
}

// replacePod takes a change of a Pod; either version may be nil.
func (g *gaps) replacePod(before, after *workload.Pod) {
	if after != nil {
		key := after.Key()
		g.pods[key] = after
		g.review(key, false)
	} else if key := before.Key(); g.pods[key] == before {
		delete(g.pods, key)
		g.review(key, false)
	}
}

// replaceEntries takes a change of a node's slice; either version may be nil.
func (g *gaps) replaceEntries(before, after *v1alpha1.WeirEndpointSlice) {
	gone, added := entriesOf(before), entriesOf(after)
	for _, e := range gone {
		g.entries[e.Pod] = slices.DeleteFunc(g.entries[e.Pod], func(other entry) bool { return other == e })
		if len(g.entries[e.Pod]) == 0 {
			delete(g.entries, e.Pod)
		}
		g.count(e, -1)
	}
	for _, e := range added {
		g.entries[e.Pod] = append(g.entries[e.Pod], e)
		g.count(e, 1)
	}

	for _, e := range slices.Concat(gone, added) {
		g.review(e.Pod, e.isDescribed() && len(g.entries[e.Pod]) == 0)
	}
}

// entriesOf returns the entries of this cluster's pods in a slice, which may be nil.
func entriesOf(s *v1alpha1.WeirEndpointSlice) (out []entry) {
	if s == nil || mesh.PeerOf(s.Spec.Node) != "" {
		return nil
	}
	for i := range s.Spec.Endpoints {
		if e := &s.Spec.Endpoints[i]; e.Pod != "" {
			out = append(out, entry{e, s.Spec.Node})
		}
	}
	return out
}

func (g *gaps) count(e entry, by int) {
	add := func(counts map[string]int) {
		counts[e.node] += by
		if counts[e.node] == 0 {
			delete(counts, e.node)
		}
	}
	add(g.entriesOn)
	if e.isDescribed() {
		add(g.describedOn)
	}
}

// allNodesDescribe reports whether there are entries, and each node with entries describes a pod.
func (g *gaps) allNodesDescribe() bool {
	return len(g.describedOn) > 0 && len(g.describedOn) == len(g.entriesOn)
}

// review opens, renews or closes the gap of a pod.
func (g *gaps) review(key string, lostEntry bool) {
	switch open := g.open[key]; {
	case suffice(g.entries[key], g.pods[key]):
		delete(g.open, key)
	case open == nil:
		g.open[key] = &gap{since: g.now(), lostEntry: lostEntry}
	default:
		open.copy = nil
	}
}

// suffice reports whether the entries with a pod's name tell agents all about it. pod is nil if there is no such Pod.
func suffice(entries []entry, pod *workload.Pod) bool {
	if pod == nil {
		return !slices.ContainsFunc(entries, entry.isDescribed)
	}
	if len(entries) != 1 || !pod.OwnsAddresses() || len(pod.HostPorts) > 0 {
		return false
	}

	e := entries[0]
	lacks := func(a netip.Addr) bool { return !slices.Contains(e.Addresses, a.String()) }
	hasAddresses := len(pod.IPs) == 0 || (len(pod.IPs) == len(e.Addresses) && !slices.ContainsFunc(pod.IPs, lacks))
	return hasAddresses && e.UID == pod.UID && e.node == pod.Node && e.Description == k8s.Describe(pod)
}

// isDisputed reports whether an entry says something else about a pod than the cache of Pods. Either may be the newer one.
func (g *gaps) isDisputed(key string) bool {
	pod := g.pods[key]
	return slices.ContainsFunc(g.entries[key], func(e entry) bool {
		return e.isDescribed() && (pod == nil || e.UID != pod.UID || e.Description != k8s.Describe(pod))
	})
}

// isDue reports whether a gap needs its first copy now.
func (g *gaps) isDue(key string) bool {
	pod, open := g.pods[key], g.open[key]
	age := g.now().Sub(open.since)
	switch {
	case pod == nil, pod.Ended(), len(pod.IPs) == 0, open.lostEntry:
		return age >= longestPatience
	case g.isDisputed(key):
		return age >= relabelPatience
	}
	return true
}

// copyOf returns the copy for a gap.
func (g *gaps) copyOf(key string) *v1alpha1.PodCopy {
	if pod := g.pods[key]; pod != nil {
		return new(k8s.CopyOf(pod))
	}

	// Of several entries, agents believe the last one.
	deleted := &v1alpha1.PodCopy{Pod: key, Deleted: true}
	for _, e := range g.entries[key] {
		if e.isDescribed() {
			deleted.UID = e.UID
		}
	}
	return deleted
}
