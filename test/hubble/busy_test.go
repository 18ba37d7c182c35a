package hubble

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/cli/ui"
	"github.com/weirnet/weir/offline/folder"
	"github.com/weirnet/weir/offline/staged"
	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/flow/ring"
	"github.com/weirnet/weir/pkg/flow/server"
	"github.com/weirnet/weir/pkg/flow/transport"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
)

// policyFolder is judged in a cluster without policies.
type policyFolder string

func (f policyFolder) Path() string { return string(f) }

func (f policyFolder) Read(context.Context) (func(*history.Record) (staged.Result, error), error) {
	read, err := folder.Read(string(f), folder.Options{ClusterName: "default", Labels: labels.DefaultFilter()}, policytypes.ModeDefault)
	if err != nil {
		return nil, err
	}
	return func(r *history.Record) (staged.Result, error) {
		return staged.Check{Record: r, Staged: read.Sketch}.Run()
	}, nil
}

// busyFlows has an application with probes, scrapes, lookups and passive FTP, on an old day and on a recent one.
func busyFlows() (flows []flow.Flow) {
	add := func(f flow.Flow, ages ...time.Duration) {
		for _, age := range ages {
			f.Time = time.Now().Add(-age)
			flows = append(flows, f)
		}
	}
	always := func(f flow.Flow) { add(f, 30*day, time.Hour) }
	viaService := func(from, to string, port uint16) flow.Flow {
		f := allowed(from, to, port)
		f.Destination.Service = to
		return f
	}

	always(viaService("shop/web", "shop/api", 8080))
	always(viaService("shop/api", "shop/db", 5432))
	always(viaService("shop/api", "pay/ledger", 8080))
	for _, workload := range []string{"shop/web", "shop/api", "shop/db"} {
		probe := allowed("none/none", workload, 8081)
		probe.Source.End = &flow.End{Identity: identity.ReservedHost, Labels: identity.ReservedIdentities()[identity.ReservedHost]}
		always(probe)
		always(allowed("ops/collector", workload, 9100))
		always(viaService(workload, "kube-system/resolver", 53))
	}
	add(denied("shop/sync", "kube-system/resolver", 53), time.Minute)

	always(allowed("shop/sync", "data/files", 21))
	for i := range 12 {
		add(allowed("shop/sync", "data/files", uint16(30000+100*i)), time.Hour)
	}

	// The first of these was allowed after its audit, and the second before.
	for port, age := range map[uint16]time.Duration{8080: 31 * day, 8443: time.Minute} {
		audited := denied("shop/web", "shop/api", port)
		audited.Type = flow.Audit
		add(audited, age)
	}
	always(viaService("shop/web", "shop/api", 8443))
	return flows
}

// serveBusy starts a page with a folder for unapplied files. weir ui would need a cluster for them; test/twin has one.
func serveBusy(t *testing.T, ns lab.Netns) site {
	dir := t.TempDir()
	services := func(agent *server.Server) transport.Services { return withHistory{agent, busyFlows()} }
	return site{URL: servePage(t, ns, services, &ui.Page{Unapplied: policyFolder(dir)}), Path: dir}
}

// servePage serves a page in front of an agent with an empty ring, and returns its address.
func servePage(t *testing.T, ns lab.Netns, services func(*server.Server) transport.Services, page *ui.Page) string {
	socket := filepath.Join(t.TempDir(), "s")
	l, err := net.Listen("unix", socket)
	require.NoError(t, err)
	agent := &server.Server{Flows: ring.New(&flow.Origin{Node: "n1"}, 1), Agent: withoutPods{}, Socket: socket}
	go func() {
		_ = transport.Serve(t.Context(), l, "", transport.Handler(services(agent)), slog.New(slog.DiscardHandler)) // the page shows a failure
	}()

	page.Secret = "secret"
	page.Filters = func(string) (*flowv1.Filters, error) { return &flowv1.Filters{}, nil }
	page.Source = transport.NewClient(transport.Target{Address: "unix://" + socket})
	t.Cleanup(func() { page.Source.Close() })

	web := &httptest.Server{Config: &http.Server{Handler: page.Handler()}}
	require.NoError(t, ns.Do(func() (err error) {
		web.Listener, err = net.Listen("tcp", "127.0.0.1:0")
		return err
	}))
	web.Start()
	t.Cleanup(web.Close)
	return web.URL + "/secret/"
}
