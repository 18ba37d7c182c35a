package replay

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/explain"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/workload"
)

func (c connection) destination() workload.Frontend {
	return workload.Frontend{Addr: netip.AddrPortFrom(c.to.addr, c.port), Proto: c.proto}
}

// withDNSCache adds the rules that allow a DNS cache for its name servers. It may replace the cluster's Index.
func (j *judge) withDNSCache(q explain.Question, c connection) explain.Question {
	cache := c.to.addr
	if j.standIns[cache] == nil {
		sketch := j.sketch
		sketch.Setup.DNSCache = []netip.Addr{cache}
		j.standIns[cache] = sketch.StandIns()
	}

	if f := j.standIns[cache].At(c.destination()); f != nil {
		j.cluster.Index, q = simulate.AsWeir(j.cluster.Index, q, f)
	}
	return q
}

// atBackends judges a pod's call of a load balancer, external IP or node port for each backend that the folder has.
// A record has that address if a rule for it has decided, or if the agent is older than 0.8.0.
func (j *judge) atBackends(c connection, atAddress *explain.Judgement) (all []explain.Explanation, err error) {
	f, found := j.frontends.At(c.destination(), slices.ContainsFunc(history.NodeEntities, c.to.Labels.HasReserved))
	if !found || f.IsClusterIP || atAddress == nil || c.from.Namespace() == "" || c.to.Namespace() != "" {
		return nil, nil
	}

	apart := *j
	for _, b := range j.backendsOf(f) {
		b.to.addr = c.from.addr.Next() // in the range of pods
		b.from, b.request = c.from, c.request
		if err := apart.place(map[netip.Addr]*end{b.from.addr: b.from, b.to.addr: b.to}); err != nil {
			return nil, err
		}

		e, err := apart.judgeAsRecorded(b)
		if err != nil {
			return nil, err
		}
		if j.onlyRecordedEnds {
			e.Ingress, e.Verdict = nil, e.Egress.Verdict
		}
		all = append(all, f.Judge(e, atAddress))
	}
	return all, nil
}

// backendsOf returns a connection without a client for each workload behind a frontend.
func (j *judge) backendsOf(f simulate.Frontend) (out []connection) {
	seen := map[string]bool{}
	add := func(p simulate.SketchedPod, isHostPod bool) {
		if p.Namespace != f.Service.Namespace || !f.Service.Selects(workload.LabelsOf(p.Labels)) {
			return
		}

		pod := j.sketch.Pod(p)
		to := &end{}
		to.Pod, to.Labels = pod.Name, pod.Labels
		if isHostPod {
			to.Labels = labels.NewLabelArray(labels.Reserved(labels.NameRemoteNode))
		}

		port := cmp.Or(pod.NamedPorts[types.NamedPort{Name: f.Port.Target.Name, Proto: f.Proto}], f.Port.Target.Number)
		if key := workloadKey(pod.Labels); port != 0 && !seen[key] {
			seen[key] = true
			out = append(out, connection{to: to, proto: f.Proto, port: port})
		}
	}

	for _, p := range j.sketch.Pods {
		add(p, false)
	}
	for _, p := range j.sketch.HostPods {
		add(p.SketchedPod, true)
	}
	return out
}
