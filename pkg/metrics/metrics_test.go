package metrics

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/encryption"
	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/endpoint/regeneration"
	"github.com/weirnet/weir/pkg/flow/drop"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/ipam"
	"github.com/weirnet/weir/pkg/maps/backupmap"
	"github.com/weirnet/weir/pkg/maps/metricsmap"
	"github.com/weirnet/weir/pkg/node/cluster"
	"github.com/weirnet/weir/pkg/policy/pernamespace"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/sharing"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/pkg/version"
)

// fake is an agent with some of everything.
type fake struct{ broken error }

func (f fake) Dump() ([]metricsmap.Count, error) {
	return []metricsmap.Count{
		{Packets: 5, Bytes: 500}, {Direction: 1, Packets: 7, Bytes: 700},
		{Reason: uint8(drop.Policy), Packets: 2, Bytes: 120}, {Reason: 17, Direction: 1, Packets: 1, Bytes: 60},
		{Reason: uint8(drop.EventLost), Packets: 3}, {Reason: uint8(drop.EventLost), Direction: 1, Packets: 1},
	}, f.broken
}
func (fake) Flows() ([2]int, bool) { return [2]int{40, 6}, true }
func (fake) Rows() []*endpoint.Row {
	passesToAnAllow := endpoint.Realized{RealizedPolicy: map[policytypes.Key]policytypes.Entry{
		{}: {Verdict: policytypes.Pass, Next: 1}, {Stage: 1}: {Verdict: policytypes.Allow},
	}}
	return []*endpoint.Row{{State: regeneration.StateReady, Realized: passesToAnAllow}, {State: regeneration.StateReady}, {State: regeneration.StateRegenerating}}
}
func (fake) Policies() (uint64, []*policytypes.Policy) {
	p := &policytypes.Policy{Rules: []policytypes.Rule{{Peers: []policytypes.Peer{{Name: "example.com"}}}}}
	return 9, []*policytypes.Policy{p, p}
}
func (fake) Count() int  { return 4 }
func (fake) Placed() int { return 11 }

func (f fake) sources() Sources {
	w := health.New()
	for _, n := range []string{"1", "2"} {
		w.Set(health.Warning{Code: "audit", Subject: "endpoint " + n, Breaks: health.BreaksEnforcement})
	}
	probes := func() []cluster.Probe { return []cluster.Probe{{Path: cluster.ToPods, Result: cluster.OK}} }
	return Sources{Probes: probes, Packets: f, Connections: f, Endpoints: f, Policies: f, Identities: f, Prefixes: f, Warnings: w,
		ConntrackSize: 100, IPCacheSize: 22, Exported: func() (uint64, uint64) { return 8, 1 }, UnknownEnds: func() (uint64, uint64) { return 6, 2 },
		Store: func() sharing.Status {
			return sharing.Status{Shared: true, Identities: 4, Endpoints: 5, Unpublished: 3, Losses: 2}
		},
		Backups: func() backupmap.Usage { return backupmap.Usage{Fill: 0.25, Unprotected: 7, Lost: 2} },
		Encryption: func() *encryption.Status {
			return &encryption.Status{Generation: 5, Rotating: true, Peers: []encryption.Peer{{State: types.PathEncrypted}, {State: types.PathEncrypted}, {State: types.PathClosed}}}
		},
		OpenDenials: func() map[string]int { return map[string]int{"shop": 4} },
		OpenPods: func() []pernamespace.Exposure {
			return []pernamespace.Exposure{{Namespace: "reports"}, {Namespace: "reports"}, {Namespace: "cache", Rule: &policytypes.Rule{}}, {Namespace: "edge", OnPurpose: true}}
		},
		MissedServices: func() uint64 { return 2 },
		Repairs:        func() map[string]uint64 { return map[string]uint64{"route": 3} },
		Pools:          func() []ipam.PoolStatus { return []ipam.PoolStatus{{Size4: 250, Used4: 3}} }}
}

func TestAScrapeHasWhatTheAgentKnows(t *testing.T) {
	r := prometheus.NewPedanticRegistry()
	r.MustRegister(collector{fake{}.sources()})
	problems, err := testutil.GatherAndLint(r)
	require.NoError(t, err)
	require.Empty(t, problems)
	text, err := os.ReadFile("testdata/metrics.txt")
	require.NoError(t, err)
	require.NoError(t, testutil.GatherAndCompare(r, strings.NewReader(strings.Replace(string(text), "VERSION", version.String(), 1))))
}

// docs/metrics.md lists every metric with its labels, as Prometheus gets them.
func TestMetricsAreDocumented(t *testing.T) {
	families, err := busy().registry(netip.AddrPort{}).Gather()
	require.NoError(t, err)
	text, err := os.ReadFile("../../docs/metrics.md")
	require.NoError(t, err)
	for _, f := range families {
		var labels []string
		for _, l := range f.GetMetric()[0].GetLabel() {
			labels = append(labels, "`"+l.GetName()+"`")
		}
		row := fmt.Sprintf("| `%s` | %s | %s |\n", f.GetName(), strings.Join(labels, ", "), f.GetHelp())
		if !strings.Contains(string(text), row) {
			t.Errorf("the page lacks %s", row)
		}
	}
	require.Equal(t, len(families), strings.Count(string(text), "\n| `weir_"))
}

func TestWhatCannotBeReadLeavesTheRest(t *testing.T) {
	var log bytes.Buffer
	s := Server{From: fake{broken: errors.New("no such map")}.sources()}
	h := s.handler(s.Addr, slog.NewLogLogger(slog.NewTextHandler(&log, nil), slog.LevelWarn))
	answer := httptest.NewRecorder()
	h.ServeHTTP(answer, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	require.Equal(t, http.StatusOK, answer.Code)
	require.Contains(t, log.String(), "no such map")
	text := answer.Body.String()
	require.NotContains(t, text, "weir_forward")
	for _, want := range []string{"\nweir_endpoints{state=\"ready\"} 2\n", "\nprocess_start_time_seconds ", "\ngo_goroutines "} {
		require.Contains(t, text, want)
	}
}

func TestAnAddressInUseIsToldAndTriedAgain(t *testing.T) {
	other, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer other.Close()
	s := &Server{Addr: netip.MustParseAddrPort(other.Addr().String()), From: fake{}.sources(), Log: slog.New(slog.DiscardHandler)}
	run := func() (stop func()) {
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		wg.Go(func() { s.Run(ctx) })
		return func() { cancel(); wg.Wait() }
	}
	told := func() (text string) {
		for _, w := range s.From.Warnings.List() {
			if w.Code == codeMetrics {
				text = w.Text + "; " + w.Next
			}
		}
		return text
	}
	stop := run()
	require.Eventually(t, func() bool { return told() != "" }, time.Minute, time.Millisecond)
	require.Contains(t, told(), "prometheus-serve-addr")
	require.Contains(t, told(), "address already in use")
	stop()

	require.NoError(t, other.Close())
	stop = run()
	defer stop()
	require.Eventually(t, func() bool { return told() == "" }, time.Minute, time.Millisecond)
	client := http.Client{Timeout: time.Minute}
	answer, err := client.Get("http://" + s.Addr.String() + "/metrics")
	require.NoError(t, err)
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	require.NoError(t, err)
	require.Contains(t, string(body), "\nweir_policy_revision 9\n")
}

// Whoever reaches the address cannot use up the agent's open files.
func TestConnectionsAreLimited(t *testing.T) {
	free, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	require.NoError(t, free.Close())
	s := &Server{Addr: netip.MustParseAddrPort(free.Addr().String()), From: fake{}.sources(), Log: slog.New(slog.DiscardHandler)}
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	wg.Go(func() { s.Run(ctx) })
	defer wg.Wait()
	defer cancel()
	ask := func() net.Conn {
		var c net.Conn
		require.Eventually(t, func() (ok bool) { c, err = net.Dial("tcp", s.Addr.String()); return err == nil }, time.Minute, time.Millisecond)
		t.Cleanup(func() { c.Close() })
		_, err := c.Write([]byte("GET /nothing HTTP/1.1\r\nHost: x\r\n\r\n"))
		require.NoError(t, err)
		return c
	}
	answer := make([]byte, 12)
	var first net.Conn
	for range maxClients {
		c := ask()
		_, err := io.ReadFull(c, answer)
		require.NoError(t, err)
		if first == nil {
			first = c
		}
	}
	more := ask()
	require.NoError(t, more.SetReadDeadline(time.Now().Add(100*time.Millisecond)))
	_, err = more.Read(answer)
	require.ErrorIs(t, err, os.ErrDeadlineExceeded)
	require.NoError(t, first.Close())
	require.NoError(t, more.SetReadDeadline(time.Time{}))
	_, err = io.ReadFull(more, answer)
	require.NoError(t, err)
	require.Equal(t, "HTTP/1.1 404", string(answer))
}
