package cmd

import (
	"archive/zip"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"connectrpc.com/connect"
	"github.com/stretchr/testify/require"
	"k8s.io/streaming/pkg/httpstream/wsstream"

	"github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/api/hubble/observer"
	"github.com/weirnet/weir/api/v1"
	"github.com/weirnet/weir/pkg/flow/transport"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/types"
)

// chainedWeir runs outside kube-system, so that the commands must search for it.
const chainedWeir = `
{apiVersion: v1, kind: ConfigMap, metadata: {name: weir, namespace: network}, data: {weir.yaml: "chained: true"}}
---
{apiVersion: apps/v1, kind: DaemonSet, metadata: {name: weir, namespace: network}, status: {desiredNumberScheduled: 2},
  spec: {template: {metadata: {labels: {app.kubernetes.io/name: weir}}, spec: {hostNetwork: true}}}}
---
{apiVersion: v1, kind: Pod, metadata: {name: n1, namespace: network, labels: {app.kubernetes.io/name: weir}},
  spec: {nodeName: n1, hostNetwork: true}, status: {conditions: [{type: Ready, status: "True"}]}}
---
{apiVersion: v1, kind: Pod, metadata: {name: n2, namespace: network, labels: {app.kubernetes.io/name: weir}},
  spec: {nodeName: n2, hostNetwork: true}, status: {conditions: [{type: Ready, status: "True"}]}}`

// mockClusterWithWeir serves the shop, a chained Weir and further objects.
func mockClusterWithWeir(t *testing.T, objects ...string) http.Handler {
	agents := map[string]*mockAgent{"n1": startMockAgent(t, "n1"), "n2": startMockAgent(t, "n2")}
	cluster := http.NewServeMux()
	cluster.Handle("/", mockClusterOf(t, append(objects, shopObjects, chainedWeir)...))
	cluster.HandleFunc("/api/v1/namespaces/network/pods/{pod}/exec", func(w http.ResponseWriter, r *http.Request) {
		agents[r.PathValue("pod")].exec(w, r)
	})
	return cluster
}

// mockAgent gives fixed answers on the two sockets of an agent. Its history has one end of a call from web to db.
type mockAgent struct {
	observerpb.UnimplementedObserverHandler
	flowv1.UnimplementedFlowsHandler

	node   string
	socket string
}

func startMockAgent(t *testing.T, node string) *mockAgent {
	dir, err := os.MkdirTemp("", "agent") // the path of a socket must be short
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, os.RemoveAll(dir)) })
	m := &mockAgent{node: node, socket: filepath.Join(dir, "weir.sock")}

	rest := &httptest.Server{Config: &http.Server{Handler: m}}
	rest.Listener, err = net.Listen("unix", m.socket)
	require.NoError(t, err)
	rest.Start()
	t.Cleanup(rest.Close)

	flows, err := net.Listen("unix", flowsSocket(m.socket))
	require.NoError(t, err)
	go func() {
		_ = transport.Serve(t.Context(), flows, "", transport.Handler(m), slog.New(slog.DiscardHandler)) // it ends with the test
	}()
	return m
}

func (m *mockAgent) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	verdict := "allow"
	if r.FormValue("engine") != "" {
		verdict = "deny"
	}

	answer, isSpecial := map[string]string{
		"healthz":    `{"verdict": "ok", "ready": true, "summary": "all is well", "version": "1"}`,
		"config":     `{"clusterName": "default", "policyMode": "default", "endsLearning": true}`,
		"endpoint":   `[{"id": 1, "pod": {"namespace": "shop", "name": "web"}}]`,
		"encryption": `{"mode": "wireguard"}`,
		"why":        fmt.Sprintf(`{"verdict": %q, "ingress": {"verdict": %[1]q}, "outline": {"question": "web to db"}}`, verdict),
		"monitor":    "",
	}[filepath.Base(r.URL.Path)]
	if !isSpecial {
		answer = "null" // the empty value of any type
	}

	w.Header().Set(v1.VersionHeader, v1.Version)
	_, _ = io.WriteString(w, answer)
}

func (m *mockAgent) GetStatus(context.Context, *flowv1.GetStatusRequest) (*flowv1.GetStatusResponse, error) {
	return &flowv1.GetStatusResponse{Nodes: []*flowv1.NodeStatus{{Name: m.node, State: "ok"}}}, nil
}

func (m *mockAgent) ServerStatus(context.Context, *observerpb.ServerStatusRequest) (*observerpb.ServerStatusResponse, error) {
	return &observerpb.ServerStatusResponse{}, nil
}

func (m *mockAgent) GetFlows(_ context.Context, _ *observerpb.GetFlowsRequest, out *connect.ServerStream[observerpb.GetFlowsResponse]) error {
	return transport.Subscribed(out)
}

func (m *mockAgent) GetHistory(_ context.Context, q *flowv1.GetHistoryRequest, out *connect.ServerStream[flowv1.GetHistoryResponse]) error {
	return transport.ServeHistory(q, out, func(time.Time) (*history.Record, error) { return m.record(), nil })
}

func (m *mockAgent) record() *history.Record {
	end := func(app string) *history.End {
		pod := labels.Pod{Namespace: "shop", Cluster: "default", Labels: map[string]string{"app": app}}
		return &history.End{Labels: labels.PodLabels(pod).Strings(), Workload: "Deployment/" + app}
	}

	now := time.Now()
	began := now.Add(-time.Hour)
	watched := history.Coverage{Node: m.node, Watched: []history.Interval{{From: began, To: now}}, Modes: map[string]string{"shop": "audit"}}
	record := &history.Record{Until: now, Nodes: []history.Coverage{watched}}
	if m.node == "n1" { // the engine has dropped the call before n2 saw it
		record.Add(history.Row{
			Key:   history.Key{From: end("web"), To: end("db"), Protocol: types.ProtoTCP, Port: 5432, Outcome: history.Allowed},
			First: began,
			Last:  now.Add(-10 * time.Minute),
			Days:  1,
			Example: history.Example{
				FromAddr: netip.MustParseAddr("10.0.0.1"),
				ToAddr:   netip.MustParseAddr("10.0.0.2"),
				FromPod:  "shop/web",
				ToPod:    "shop/db",
			},
		})
	}
	return record
}

// exec runs a command of weir as in the agent's pod.
func (m *mockAgent) exec(w http.ResponseWriter, r *http.Request) {
	const stdin, stdout, stderr, status = 0, 1, 2, 3
	channels := []wsstream.ChannelType{wsstream.ReadChannel, wsstream.WriteChannel, wsstream.WriteChannel, wsstream.WriteChannel}
	conn := wsstream.NewConn(map[string]wsstream.ChannelProtocolConfig{"v5.channel.k8s.io": {Binary: true, Channels: channels}})
	_, streams, err := conn.Open(w, r)
	if err != nil {
		return
	}
	defer func() { _ = conn.Close() }()

	a := &app{out: streams[stdout], errOut: streams[stderr], socket: m.socket, format: "json"}
	args := slices.DeleteFunc(r.URL.Query()["command"][1:], func(word string) bool { return word == "--output=json" })
	if args[0] == "sysdump" { // the real command would read this machine
		err = zip.NewWriter(a.out).Close()
	} else {
		root := group("weir", "", a.dialStdio(), a.status(), a.encryption()) // all commands would take long to build
		root.PersistentFlags().String("socket", "", "")
		root.SetArgs(append(args, "--socket", m.socket))
		root.SetIn(streams[stdin])
		root.SetOut(io.Discard)
		root.SetErr(io.Discard)
		err = root.ExecuteContext(r.Context())
	}

	if err != nil {
		_, _ = fmt.Fprintf(streams[status], `{"status": "Failure", "message": %q}`, err)
		return
	}
	_, _ = io.WriteString(streams[status], `{"status": "Success"}`)
}
