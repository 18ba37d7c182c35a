package metrics

import (
	"maps"

	"github.com/prometheus/client_golang/prometheus"
)

// Prometheus usually gives the label "namespace" to the agent's own pod.
var openDenials = desc("open_denials",
	"Connections of `weir flows denied` that this node has denied, by the namespace of the client, which is empty for a node. Outside clients do not count.",
	"source_namespace")

func (c collector) denials(to chan<- prometheus.Metric) {
	counts := map[string]int{"": 0}
	if c.from.OpenDenials != nil {
		maps.Copy(counts, c.from.OpenDenials())
	}

	for namespace, count := range counts {
		gauge(to, openDenials, count, namespace)
	}
}
