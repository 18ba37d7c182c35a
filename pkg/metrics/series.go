package metrics

import (
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

const (
	maxSeries = 10000       // of one metric; a histogram counts with its buckets
	podStays  = time.Minute // for this long the series of a deleted pod can still be scraped
	idleStays = time.Hour   // a full metric drops the series that were not used for this long
)

// bounded is a metric whose label values come from traffic. It is written by one goroutine.
type bounded struct {
	*prometheus.MetricVec
	limit  int
	series map[string]*series // by label values
}

type series struct {
	metric         prometheus.Metric
	values         []string
	pods           []string // namespace/name of the pods in its labels
	used, orphaned time.Time
}

// add adds to a counter, or observes a value of a histogram. Beyond the limit of series, all
// labels have the value "other".
func (b *bounded) add(value float64, at time.Time, pods, labels []string) {
	key := strings.Join(labels, "\x00")
	if b.series[key] == nil && len(b.series) >= b.limit {
		pods, labels = nil, slices.Repeat([]string{"other"}, len(labels))
		key = strings.Join(labels, "\x00")
	}
	s := b.series[key]
	if s == nil {
		metric, err := b.GetMetricWithLabelValues(labels...)
		if err != nil {
			return // a value is not UTF-8
		}
		s = &series{metric: metric, values: labels, pods: pods}
		b.series[key] = s
	}
	s.used = at
	switch m := s.metric.(type) {
	case prometheus.Counter:
		m.Add(value)
	case prometheus.Observer:
		m.Observe(value)
	}
}

// prune drops the series of deleted pods, and idle ones if the metric is full.
func (b *bounded) prune(now time.Time, gone func(pod string) bool) {
	full := len(b.series) >= b.limit
	for key, s := range b.series {
		if !slices.ContainsFunc(s.pods, gone) {
			s.orphaned = time.Time{}
		} else if s.orphaned.IsZero() {
			s.orphaned = now
		}
		if !s.orphaned.IsZero() && now.Sub(s.orphaned) >= podStays || full && now.Sub(s.used) >= idleStays {
			b.DeleteLabelValues(s.values...)
			delete(b.series, key)
		}
	}
}
