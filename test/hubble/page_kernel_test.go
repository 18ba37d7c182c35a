package hubble

import (
	"context"
	"encoding/json"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/api/hubble/observer"
	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/flow/transport"
	"github.com/weirnet/weir/pkg/flow/wire"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/test/box"
)

func TestStep7ThePageInChromium(t *testing.T) {
	const browser = "chromium-headless-shell"
	env := testutils.Kernel(t, testutils.Tool(browser), testutils.Tool("node"), testutils.Tool("ping"), testutils.File("../../cli/ui/node_modules/playwright-core"))
	ns := lab.Netns(env.Path())
	dir, err := os.MkdirTemp("/run", "weir-page-")
	require.NoError(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	require.NoError(t, os.CopyFS(dir+"/shop", os.DirFS("../../examples/shop")))
	demo := background(t, ns, "weir", "lab", "demo", dir+"/shop", "--ui", "--dir", dir+"/lab", "--bpffs", env.BPFRoot)
	shop := demo.url()
	labDir := strings.Fields(demo.await(`--dir \S+`))[1]
	auditOnce(t, ns, labDir)
	background(t, ns, "weir-relay", "--peer=lab=unix://"+labDir+"/run/hubble.sock", "--node-timeout=1m").await("Serving flows")
	relayed := background(t, ns, "weir", "ui", "--server=127.0.0.1:4245")

	l, err := net.Listen("unix", dir+"/flood.sock")
	require.NoError(t, err)
	go transport.Serve(t.Context(), l, "", transport.Handler(flood{}), slog.New(slog.DiscardHandler))
	flooded := background(t, ns, "weir", "ui", "--server=unix://"+dir+"/flood.sock")

	path, err := exec.LookPath(browser)
	require.NoError(t, err)
	t.Log(run(t, ns, "node", "../../cli/ui/browser.test.js", path, shop, relayed.url(), flooded.url()))
	require.NoError(t, demo.stop())
	left, _ := filepath.Glob(dir + "/lab*")
	require.Empty(t, left)
}

// auditOnce lets shop/db, which may send nothing, ping ops/scanner in audit mode.
func auditOnce(t *testing.T, ns lab.Netns, labDir string) {
	weir := func(args ...string) string {
		return run(t, ns, box.Binary(t, "weir"), append([]string{"--socket", labDir + "/run/weir.sock"}, args...)...)
	}
	var e gen.Event
	require.NoError(t, json.Unmarshal([]byte(weir("observe", "--last=1", "--from=ops/scanner", "--not", "--type=lost", "--filter=ip_version=ipv4", "-ojson")), &e))
	weir("endpoint", "audit", "pod-name:shop/db", "on")
	weir("lab", "--dir", labDir, "exec", "shop/db", "--", "ping", "-c1", "-w60", e.Source.IP)
	weir("endpoint", "audit", "pod-name:shop/db", "off")
}

// flood is a node that sends 10,000 flows a second for two seconds, and then a loss.
type flood struct {
	observerpb.UnimplementedObserverHandler
	flowv1.UnimplementedFlowsHandler
}

func (flood) GetStatus(context.Context, *flowv1.GetStatusRequest) (*flowv1.GetStatusResponse, error) {
	return &flowv1.GetStatusResponse{Nodes: []*flowv1.NodeStatus{{Name: "flood", State: "warning", Summary: "very busy"}}}, nil
}

func (flood) GetMap(context.Context, *flowv1.GetMapRequest) (*flowv1.GetMapResponse, error) {
	m, p := &flowv1.GetMapResponse{UnavailableNodes: []string{"far"}}, &flowv1.Workload{Namespace: "x", Name: "p"}
	for _, port := range "12345" {
		m.Edges = append(m.Edges, &flowv1.Edge{Source: p, Destination: p, Port: string(port) + "/TCP", Audited: 1})
	}
	return m, nil
}

func (flood) GetFlows(ctx context.Context, _ *observerpb.GetFlowsRequest, out *connect.ServerStream[observerpb.GetFlowsResponse]) error {
	const flows = 20_000
	p := flow.Peer{End: &flow.End{Pod: "x/p", Labels: labels.NewLabelArray(labels.New("k8s", "long", strings.Repeat("x", 200)))}, Port: 80}
	f := flow.Flow{Origin: &flow.Origin{Node: "flood"}, Type: flow.Request, Protocol: types.ProtoTCP, Source: p, Destination: p,
		L7: &flow.L7{HTTP: &flow.HTTP{Method: "GET", Path: "/<img src=x>", Status: 403}}}
	err := transport.Subscribed(out)
	for n, begun := 0, time.Now(); n <= flows && err == nil; n++ {
		if f.Seq, f.Time = f.Seq+1, begun.Add(time.Duration(n)*100*time.Microsecond); n%100 == 0 {
			time.Sleep(time.Until(f.Time))
		}
		if n == flows {
			f = flow.Flow{Origin: f.Origin, Time: f.Time, Type: flow.Lost, Lost: 7}
		}
		err = out.Send(&observerpb.GetFlowsResponse{ResponseTypes: &observerpb.GetFlowsResponse_Event{Event: wire.JSON(&f)}})
	}
	<-ctx.Done()
	return err
}
