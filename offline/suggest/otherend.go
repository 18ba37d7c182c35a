package suggest

import (
	"maps"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/offline/inventory"
	"github.com/weirnet/weir/offline/warnings"
	"github.com/weirnet/weir/pkg/policy/types"
)

// withKeptCalls adds the calls for which a kept policy of the other end names the workload. They have needed no rule
// at this end so far, so the policy that first isolates it would cut those that the record lacks.
func (m *maker) withKeptCalls(flows []flow, w *workload, dir types.Direction) []flow {
	if m.growth == nil || m.isolatedBy(w, dir) != nil {
		return flows
	}
	if slices.ContainsFunc(m.growth.selecting[w], func(k *keptPolicy) bool { return k.before.Isolates(dir) }) {
		return flows
	}

	// A rule for all pods, such as that of a scraper, says nothing about this workload.
	anyPod := m.identityIn(w.namespace, nil)
	namesWorkload := func(peer types.Peer) bool {
		if peer.Labels == nil || peer.Labels.Matches(anyPod) {
			return false
		}
		return slices.ContainsFunc(w.pods, func(p *pod) bool { return peer.Labels.Matches(p.identity) })
	}

	for _, namespace := range slices.Sorted(maps.Keys(m.growth.kept)) {
		for _, k := range m.growth.kept[namespace] {
			for _, r := range k.before.Rules {
				if !k.isNarrow && r.Direction != dir && r.Verdict == types.Allow && slices.ContainsFunc(r.Peers, namesWorkload) {
					flows = m.withOtherEndOf(flows, w, k, r)
				}
			}
		}
	}
	return flows
}

// withOtherEndOf adds the flows that a workload needs for one rule of its peer, or warns if they cannot be written.
// A rule of another namespace gets only the warning, because another team may have written it.
func (m *maker) withOtherEndOf(flows []flow, w *workload, k *keptPolicy, r types.Rule) []flow {
	warn := func() {
		m.warnOf(w, warnings.OtherEnd, r.Ref.String(),
			"%s gets isolated, which may cut what %s allows; if you want those calls, repeat that rule in its policy", w, r.Ref)
	}

	peer := k.workload()
	lacksNumber := func(p types.Port) bool { return p.Port == 0 && !p.ICMPType }
	if peer == nil || r.Ports == nil || slices.ContainsFunc(r.Ports, lacksNumber) {
		warn()
		return flows
	}

	call := flow{from: m.endFor(peer), to: m.endFor(w)}
	if r.Direction == types.Ingress {
		call.from, call.to = call.to, call.from
	}
	call.seen = &evidence{notes: []string{k.Namespace + "/" + k.Name + " allows the other end"}}

	for _, p := range r.Ports {
		call.port = port{proto: p.Proto, number: p.Port, last: p.End}
		isListed := slices.ContainsFunc(flows, func(f flow) bool {
			return f.from.id == call.from.id && f.to.id == call.to.id && f.port.covers(call.port)
		})
		switch {
		case isListed || m.coveredByDNS(call):
		case k.Namespace != w.namespace:
			warn()
		default:
			flows = append(flows, call)
		}
	}
	return flows
}

func (m *maker) endFor(w *workload) *end {
	return end{namespace: w.namespace, cluster: m.cluster, pod: &pod{workload: w}}.selected()
}

// workload stands for the subject of the policy, whether it has pods or not. It is nil for a selector that no suggestion has.
func (k *keptPolicy) workload() *workload {
	_, written := inventory.Subject(k.Object)
	selector := inventory.Selector{Labels: written.MatchLabels}
	for _, r := range written.MatchExpressions {
		switch r.Operator {
		case metav1.LabelSelectorOpExists:
			selector.With = append(selector.With, r.Key)
		case metav1.LabelSelectorOpDoesNotExist:
			selector.Without = append(selector.Without, r.Key)
		default:
			return nil
		}
	}

	g := group{k.Namespace, selector.Labels}
	return &workload{group: g, selector: selector, id: workloadID(g, selector), name: k.Name}
}
