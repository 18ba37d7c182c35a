package cmd

import (
	"net/http"
	"strconv"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/weirnet/weir/operator/webhook"
)

// metrics are those of one replica; docs/operator.md lists them.
type metrics struct {
	http.Handler
	reviews, requests *prometheus.CounterVec
	deleted           *prometheus.CounterVec
	failures          *prometheus.GaugeVec
	leader, waiting   prometheus.Gauge
}

func newMetrics(certificates *webhook.Certificates) metrics {
	r, mux := prometheus.NewRegistry(), http.NewServeMux()
	mux.Handle("GET /metrics", promhttp.HandlerFor(r, promhttp.HandlerOpts{MaxRequestsInFlight: 3}))
	m := metrics{
		Handler:  mux,
		reviews:  prometheus.NewCounterVec(prometheus.CounterOpts{Name: "weir_operator_reviews_total", Help: "Objects that the webhook judged."}, []string{"allowed"}),
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "weir_operator_kubernetes_requests_total", Help: "Requests that the API server answered."}, []string{"code", "method"}),
		failures: prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: "weir_operator_sync_failures", Help: "Failed checks since the last good one."}, []string{"part"}),
		deleted:  prometheus.NewCounterVec(prometheus.CounterOpts{Name: "weir_operator_deleted_total", Help: "Unused objects that were deleted."}, []string{"kind"}),
		leader:   prometheus.NewGauge(prometheus.GaugeOpts{Name: "weir_operator_leader", Help: "1 while this replica runs the controllers."}),
		waiting:  prometheus.NewGauge(prometheus.GaugeOpts{Name: "weir_operator_ipam_waiting_nodes", Help: "Nodes that wait for pod prefixes."}),
	}
	expiry := prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "weir_operator_certificate_expiry_timestamp_seconds", Help: "Unix time at which the webhook's certificate expires; 0 without one.",
	}, func() float64 {
		pair, err := certificates.Get(nil)
		if err != nil {
			return 0
		}
		return float64(pair.Leaf.NotAfter.Unix())
	})
	r.MustRegister(m.reviews, m.requests, m.failures, m.deleted, m.leader, m.waiting, expiry, collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return m
}

func (m metrics) countReview(allowed bool) {
	m.reviews.WithLabelValues(strconv.FormatBool(allowed)).Inc()
}

func (m metrics) countRequests(next http.RoundTripper) http.RoundTripper {
	return promhttp.InstrumentRoundTripperCounter(m.requests, next)
}
