package metrics

import (
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// Calls measures the calls to the agent's API, and the agent's calls to the kernel's maps and to
// Kubernetes. It is safe for concurrent use.
type Calls struct {
	writes, sweeps, requests, events *prometheus.CounterVec
	sweepTime, apiTime               *prometheus.HistogramVec
	refused                          *prometheus.CounterVec
	lastEvent                        *prometheus.GaugeVec
}

// NewCalls returns metrics without series.
func NewCalls() *Calls {
	counter := func(name, help string, labels ...string) *prometheus.CounterVec {
		return prometheus.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, labels)
	}
	histogram := func(name, help string, labels ...string) *prometheus.HistogramVec {
		return prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: name, Help: help, Buckets: prometheus.ExponentialBuckets(0.001, 4, 9)}, labels)
	}
	return &Calls{
		writes:    counter("weir_map_writes_total", "Updates and deletions by the agent in the maps of endpoints, policies, prefixes, names, services and connections; a batch counts once.", "map", "operation", "outcome"),
		sweeps:    counter("weir_conntrack_sweeps_total", "Searches for expired connections.", "family", "outcome"),
		requests:  counter("weir_kubernetes_requests_total", "Requests to the API server by HTTP status; 0 means no answer.", "status"),
		events:    counter("weir_kubernetes_events_total", "Changes of objects that the watches received.", "action", "kind"),
		refused:   counter("weir_api_refused_total", "REST requests that got the status 429, because `requests-in-parallel` others were running.", "method", "path"),
		sweepTime: histogram("weir_conntrack_sweep_seconds", "Duration of the searches for expired connections.", "family"),
		apiTime:   histogram("weir_api_request_seconds", "Time that the REST API took for a request, without sending the answer.", "method", "path"),
		lastEvent: prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: "weir_last_event_timestamp_seconds", Help: "Unix time of the last REST request (api) or watched change (k8s)."}, []string{"source"}),
	}
}

func outcomeOf(err error) string {
	if err != nil {
		return "fail"
	}
	return "success"
}

// MapWritten counts a write to a map.
func (c *Calls) MapWritten(name, operation string, err error) {
	c.writes.WithLabelValues(strings.TrimPrefix(name, "weir_"), operation, outcomeOf(err)).Inc()
}

// Swept records a sweep of the connections of ipv4 or ipv6.
func (c *Calls) Swept(family string, took time.Duration, err error) {
	c.sweeps.WithLabelValues(family, outcomeOf(err)).Inc()
	c.sweepTime.WithLabelValues(family).Observe(took.Seconds())
}

// Handled records a REST request. pattern is its route, such as "GET /v1/endpoint/{id}".
func (c *Calls) Handled(pattern string, took time.Duration) {
	method, path, _ := strings.Cut(pattern, " ")
	c.apiTime.WithLabelValues(method, path).Observe(took.Seconds())
	c.lastEvent.WithLabelValues("api").SetToCurrentTime()
}

// Refused counts a REST request that the agent was too busy for.
func (c *Calls) Refused(pattern string) {
	method, path, _ := strings.Cut(pattern, " ")
	c.refused.WithLabelValues(method, path).Inc()
}

// KubernetesRequest counts a request to the API server by its HTTP status.
func (c *Calls) KubernetesRequest(status int) { c.requests.WithLabelValues(strconv.Itoa(status)).Inc() }

var watchActions = map[string]string{"ADDED": "create", "MODIFIED": "update", "DELETED": "delete"}

// KubernetesEvent counts an event of a watch, if it is a change.
func (c *Calls) KubernetesEvent(kind, event string) {
	if action, known := watchActions[event]; known {
		c.events.WithLabelValues(action, kind).Inc()
		c.lastEvent.WithLabelValues("k8s").SetToCurrentTime()
	}
}
