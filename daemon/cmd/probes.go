package cmd

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"time"

	"golang.org/x/net/netutil"
)

const (
	probeTimeout = 10 * time.Second
	maxProbes    = 16 // connections at the same time
)

// serveProbes answers a kubelet at --health-addr until stop is called. It runs before the modules, because the wait for
// the pod prefixes does.
func (c *Config) serveProbes() (stop func(), err error) {
	if c.kubernetes.healthAddr == "" {
		return func() {}, nil
	}
	l, err := net.Listen("tcp", c.kubernetes.healthAt.String())
	if err != nil {
		return nil, fmt.Errorf("health-addr: %w; give a free address (in the chart: agent.healthPort)", err)
	}
	s := &http.Server{Handler: probes(c.SocketPath, c.missesEnforcedPods), ReadTimeout: probeTimeout, WriteTimeout: 2 * probeTimeout}
	s.SetKeepAlivesEnabled(false)                   // idle clients would use up the listener
	go s.Serve(netutil.LimitListener(l, maxProbes)) // if it fails, so do the probes
	return func() { s.Close() }, nil
}

// probes asks the agent by its socket, as the CNI plugin does. /healthz and /livez need any status, and /readyz a finished start.
// Warnings do not count: one user's wrong policy must not stop the update of all nodes. But /readyz fails while missesPods
// holds, because a ready agent opens its node to pods.
func probes(socket string, missesPods func() bool) http.Handler {
	agent := http.Client{Timeout: probeTimeout, Transport: &http.Transport{DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", socket)
		}}}
	mux := http.NewServeMux()
	for path, needsReady := range map[string]bool{"/healthz": false, "/livez": false, "/readyz": true} {
		mux.HandleFunc("GET "+path, func(w http.ResponseWriter, _ *http.Request) {
			var status struct{ Ready bool }
			answer, err := agent.Get("http://weir/v1/healthz")
			if err == nil {
				defer answer.Body.Close()
				err = json.NewDecoder(answer.Body).Decode(&status)
			}
			if err != nil || needsReady && (!status.Ready || missesPods()) { // the caller may be anybody, so it gets no details
				http.Error(w, "see: weir status", http.StatusServiceUnavailable)
			}
		})
	}
	return mux
}
