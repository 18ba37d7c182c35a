// Package metrics serves the agent's counters and gauges to Prometheus.
//
// # What
//
// A collector, which reads the values at each scrape, and an HTTP server with one path,
// /metrics. Timings, Calls and Flows count events as they happen. Aliases repeat metrics under the
// names of Cilium. docs/metrics.md lists the metrics.
//
// # Neighbours
//
// The cell gives the sources and the addresses. The interfaces in collector.go list
// the methods called on each source, and name the types that implement them.
//
// # Rules
//
// A scrape reads only existing values: it walks no table of connections and waits
// for nobody. Only the metrics of flows take label values from traffic, and their number
// of series is bounded.
// A metric keeps its name, its labels and their meaning.
//
// # Try it
//
//	go test ./pkg/metrics
//	curl http://127.0.0.1:9962/metrics   # of an agent with --prometheus-serve-addr=9962
package metrics
