package metrics

import "github.com/prometheus/client_golang/prometheus"

var openPods = desc("open_pods",
	"Pods that `weir status` calls open, because no policy isolates them (no-policy) or a rule admits everybody (open-rule).",
	"cause", "pod_namespace")

func (c collector) open(to chan<- prometheus.Metric) {
	if c.from.OpenPods == nil {
		return
	}

	type series struct{ cause, namespace string }
	counts := map[series]int{}
	for _, e := range c.from.OpenPods() {
		switch {
		case e.OnPurpose:
		case e.Rule == nil:
			counts[series{"no-policy", e.Namespace}]++
		default:
			counts[series{"open-rule", e.Namespace}]++
		}
	}

	for s, count := range counts {
		gauge(to, openPods, count, s.cause, s.namespace)
	}
}
