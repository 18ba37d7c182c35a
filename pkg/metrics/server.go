package metrics

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"golang.org/x/net/netutil"

	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/util/wait"
)

const (
	scrapeTimeout = 5 * time.Second // of reading all values
	retry         = 5 * time.Second // after the address could not be had
	maxScrapes    = 3               // at the same time
	maxClients    = 100             // connections; each needs one of the agent's open files
)

// codeMetrics is the code of the warning that nobody can scrape.
const codeMetrics = "metrics"

// Server answers scrapes.
type Server struct {
	Addr     netip.AddrPort // the setting prometheus-serve-addr; invalid: the metrics of the agent are off
	FlowAddr netip.AddrPort // the setting flow-metrics-addr, which may be the same
	From     Sources
	Log      *slog.Logger

	Timings *Timings // may be nil
	Calls   *Calls   // may be nil
	Flows   *Flows   // may be nil
	Aliases bool     // serve the names of Cilium too
}

// Run serves until ctx ends. While it cannot, a warning says so and it is tried again:
// the agent does its work without metrics too.
func (s *Server) Run(ctx context.Context) {
	var flows sync.WaitGroup
	defer flows.Wait()
	if s.FlowAddr != s.Addr {
		flows.Go(func() { s.run(ctx, "flow-metrics-addr", s.FlowAddr) })
	}
	s.run(ctx, "prometheus-serve-addr", s.Addr)
}

func (s *Server) run(ctx context.Context, setting string, addr netip.AddrPort) {
	if !addr.IsValid() {
		return
	}
	errorLog := slog.NewLogLogger(s.Log.Handler(), slog.LevelWarn)
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", s.handler(addr, errorLog))
	server := &http.Server{
		Addr: addr.String(), Handler: mux, ErrorLog: errorLog, MaxHeaderBytes: 16 << 10,
		ReadTimeout: 5 * time.Second, WriteTimeout: 2 * scrapeTimeout, IdleTimeout: 2 * time.Minute,
	}
	defer context.AfterFunc(ctx, func() { server.Close() })() // a scrape that is cut is made again
	for told := ""; ; {
		err := s.serve(ctx, setting, server)
		if ctx.Err() != nil {
			return
		}
		w := unserved(setting, addr, err)
		s.From.Warnings.Set(w)
		if told != w.Text {
			told = w.Text
			s.Log.Warn("No metrics are served; the agent tries again", "setting", setting, "error", err, "next", w.Next)
		}
		if !wait.Sleep(ctx, retry) {
			return
		}
	}
}

// serve returns why it cannot, or does no longer.
func (s *Server) serve(ctx context.Context, setting string, server *http.Server) error {
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", server.Addr)
	if err != nil {
		return err
	}
	s.From.Warnings.Clear(codeMetrics, setting)
	s.Log.Info("Metrics served", "url", fmt.Sprintf("http://%s/metrics", l.Addr()))
	return server.Serve(netutil.LimitListener(l, maxClients))
}

// unserved is the warning that an address cannot be had.
func unserved(setting string, addr netip.AddrPort, err error) health.Warning {
	return health.Warning{
		Code: codeMetrics, Subject: setting, Text: fmt.Sprintf("no metrics are served at the address of %s: %v", setting, err),
		Next: fmt.Sprintf("free the address, or give another one and restart the agent; to see who has the port, run: ss -Hltnp sport = :%d", addr.Port()),
	}
}

// registry holds Weir's own metrics for one of the two addresses.
func (s *Server) registry(at netip.AddrPort) *prometheus.Registry {
	r := prometheus.NewRegistry()
	if s.Flows != nil && at == s.FlowAddr {
		for _, b := range s.Flows.all {
			r.MustRegister(b)
		}
	}
	if at != s.Addr {
		return r
	}
	r.MustRegister(collector{s.From})
	if t := s.Timings; t != nil {
		r.MustRegister(t.builds, t.duration, t.delay, t.changes, t.late, t.expired, t.problems, t.restart)
	}
	if c := s.Calls; c != nil {
		r.MustRegister(c.writes, c.sweeps, c.requests, c.events, c.sweepTime, c.apiTime, c.refused, c.lastEvent)
	}
	return r
}

// handler answers with all metrics that can be read.
func (s *Server) handler(at netip.AddrPort, errorLog promhttp.Logger) http.Handler {
	r := s.registry(at)
	if at == s.Addr {
		r.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	}
	all := prometheus.Gatherer(r)
	if s.Aliases {
		all = withAliases(r)
	}
	return promhttp.HandlerFor(all, promhttp.HandlerOpts{
		Registry: r, ErrorLog: errorLog, ErrorHandling: promhttp.ContinueOnError, MaxRequestsInFlight: maxScrapes, Timeout: scrapeTimeout,
	})
}
