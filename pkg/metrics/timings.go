package metrics

import (
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/endpoint/regeneration"
	"github.com/weirnet/weir/pkg/proxy/wire"
)

// Timings measures the agent's work as it happens. It is safe for concurrent use.
type Timings struct {
	builds          *prometheus.CounterVec
	duration, delay prometheus.Histogram
	changes, late   prometheus.Counter
	expired         prometheus.Counter
	problems        *prometheus.CounterVec
	restart         prometheus.Gauge

	building, behind sync.Map // time.Time by endpoint id: since when it is built, and lacks a policy
}

// NewTimings returns metrics that are all zero.
func NewTimings() *Timings {
	histogram := func(name, help string) prometheus.Histogram {
		return prometheus.NewHistogram(prometheus.HistogramOpts{Name: name, Help: help, Buckets: prometheus.ExponentialBuckets(0.001, 4, 9)})
	}
	t := &Timings{
		builds:   prometheus.NewCounterVec(prometheus.CounterOpts{Name: "weir_endpoint_builds_total", Help: "Builds of endpoints."}, []string{"outcome"}),
		duration: histogram("weir_endpoint_build_seconds", "Duration of the builds of endpoints."),
		delay:    histogram("weir_policy_delay_seconds", "Time from a change of an endpoint's policy until it is in force."),
		changes:  prometheus.NewCounter(prometheus.CounterOpts{Name: "weir_policy_changes_total", Help: "Policy objects that were added, changed or deleted."}),
		late:     prometheus.NewCounter(prometheus.CounterOpts{Name: "weir_dns_hold_timeouts_total", Help: "DNS answers that the proxy released before their addresses were allowed."}),
		expired:  prometheus.NewCounter(prometheus.CounterOpts{Name: "weir_fqdn_gc_deletions_total", Help: "Learned addresses that were removed because they expired or lost their last selector."}),
		problems: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "weir_proxy_problems_total", Help: "Times that the proxy reached a limit or met another problem."}, []string{"problem"}),
		restart:  prometheus.NewGauge(prometheus.GaugeOpts{Name: "weir_restart_seconds", Help: "Time from the agent's start until it had restored its endpoints; 0 before that."}),
	}
	t.builds.WithLabelValues("success")
	t.builds.WithLabelValues("fail")
	for limit := range wire.Limits { // or a rate would miss the first event
		t.problems.WithLabelValues(string(limit))
	}
	return t
}

// Started records the duration of the agent's start.
func (t *Timings) Started(took time.Duration) { t.restart.Set(took.Seconds()) }

// PolicyChanged counts a change of a policy object.
func (t *Timings) PolicyChanged() { t.changes.Inc() }

// ProxyProblem counts further occurrences of a problem of the proxy.
func (t *Timings) ProxyProblem(p wire.Problem, more uint64) {
	switch p {
	case wire.NamesLate:
		t.late.Add(float64(more))
	case wire.NamesExpired:
		t.expired.Add(float64(more))
		return // this is normal
	}
	t.problems.WithLabelValues(string(p)).Add(float64(more))
}

// EndpointChanged follows the rows of an endpoint; old is nil for the first one.
func (t *Timings) EndpointChanged(old, now *endpoint.Row) {
	if old == nil || !now.State.Alive() {
		t.building.Delete(now.ID)
		t.behind.Delete(now.ID)
		return
	}
	measure(&t.behind, now.ID, now.Enforces() && !now.InSync(), t.delay)
	ended := measure(&t.building, now.ID, now.State == regeneration.StateRegenerating, t.duration)
	if now.Failures != old.Failures {
		t.builds.WithLabelValues("fail").Inc()
	} else if ended {
		t.builds.WithLabelValues("success").Inc()
	}
}

// measure observes for how long a condition held, and reports whether it has just ended.
func measure(since *sync.Map, id uint16, holds bool, to prometheus.Observer) bool {
	if holds {
		since.LoadOrStore(id, time.Now())
		return false
	}
	began, held := since.LoadAndDelete(id)
	if held {
		to.Observe(time.Since(began.(time.Time)).Seconds())
	}
	return held
}
