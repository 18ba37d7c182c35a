package laptop

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"
	"github.com/stretchr/testify/require"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/api/hubble/observer"
	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/flow/transport"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/history/copies"
	"github.com/weirnet/weir/pkg/history/copies/writer"
	"github.com/weirnet/weir/pkg/k8s"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

const accounts = "system:serviceaccount:network:"

// fleet is an API server with the chart's rights. Its nodes have the agent's writer, but made-up rows.
type fleet struct {
	*scene
}

type simulatedNode struct {
	transport.Services // nil

	name    string
	socket  string
	since   time.Time
	rows    func() history.Set
	writer  *writer.Writer
	drained bool
}

func newFleet(t testing.TB, netns string) *fleet {
	f := &fleet{scene: &scene{netns: netns, home: t.TempDir()}}
	f.server = apiserver.Start(t, apiserver.Options{Netns: netns})
	f.kubelet.Simulate = f.exec
	f.kubelet.ServeTB(t, lab.Netns(netns))
	f.installPrograms(t)

	f.run(t, 0, fmt.Sprintf(`for name in network team-3 team-5; do kubectl create namespace $name; done
		%s template weir %s -n network --kube-version 1.33.0 -s templates/rbac.yaml -s templates/history.yaml | kubectl apply -f -`,
		apiserver.Program("helm"), box.Tree(t, "install/chart")))
	return f
}

// config has the rights of a service account, in a pod on a node.
func (f *fleet) config(t testing.TB, account, node string) *rest.Config {
	config, err := clientcmd.BuildConfigFromFlags("", f.server.Admin)
	require.NoError(t, err)
	config.Dial = f.server.Dial
	config.Proxy = http.ProxyURL(nil)
	config.Impersonate = rest.ImpersonationConfig{UserName: accounts + account, Extra: map[string][]string{"authentication.kubernetes.io/node-name": {node}}}
	return config
}

func (f *fleet) client(t testing.TB, account, node string) *k8s.Client {
	client, err := k8s.ClientFor(f.config(t, account, node))
	require.NoError(t, err)
	return client
}

func (f *fleet) objects(t testing.TB) k8s.Resource[copies.Object] {
	return k8s.At[copies.Object](f.client(t, "weir-operator", "any"), copies.Path)
}

// join adds a node whose pods belong to the given workloads.
func (f *fleet) join(t testing.TB, name string, workloads ...int) *simulatedNode {
	n := &simulatedNode{name: name, socket: f.home + "/" + name, since: time.Now().UTC()}
	n.rows = func() history.Set { return rowsOf(workloads, n.since) }
	n.writer = &writer.Writer{
		Node:      name,
		Recorder:  n,
		Objects:   k8s.At[copies.Object](f.client(t, "weir", name), copies.Path),
		Warnings:  health.New(),
		IsLeaving: func() bool { return n.drained },
		IsDrained: func() bool { return n.drained },
	}

	listener, err := net.Listen("unix", n.socket)
	require.NoError(t, err)
	go func() {
		_ = transport.Serve(t.Context(), listener, "", transport.Handler(n), slog.New(slog.DiscardHandler))
	}()

	f.kubelet.Sockets.Store("weir-"+name, n.socket)
	f.create(t, "nodes", "{metadata: {name: "+name+"}, status: {addresses: [{type: InternalIP, address: 127.0.0.1}]}}")
	f.addPod(t, "weir-"+name, "weir", name)
	return n
}

func (f *fleet) leave(t testing.TB, name string) {
	for _, path := range []string{"namespaces/network/pods/weir-" + name + "?gracePeriodSeconds=0", "nodes/" + name} {
		code, text := f.server.Do("DELETE", "/api/v1/"+path, "")
		require.Equal(t, http.StatusOK, code, text)
	}
}

func (f *fleet) exec(pod string, in io.Reader, out io.Writer) {
	socket, _ := f.kubelet.Sockets.Load(pod)
	agent, err := net.Dial("unix", socket.(string))
	if err != nil {
		return
	}

	go func() {
		_, _ = io.Copy(agent, in)
		_ = agent.Close()
	}()
	_, _ = io.Copy(out, io.MultiReader(strings.NewReader("connected\n"), agent))
}

// writeCopy lets the first minute of the agent pass.
func (n *simulatedNode) writeCopy(ctx context.Context) {
	now := time.Now()
	n.writer.Step(ctx, now)
	n.writer.Step(ctx, now.Add(time.Minute))
}

func (n *simulatedNode) NewRows() uint64         { return 1 }
func (n *simulatedNode) Restore(*history.Record) {}

func (n *simulatedNode) Snapshot() *history.Record {
	now := time.Now().UTC()
	self := history.Coverage{Node: n.name, Watched: []history.Interval{{From: n.since, To: now}}}
	return &history.Record{Until: now, Nodes: []history.Coverage{self}, Set: n.rows()}
}

func (n *simulatedNode) GetHistory(_ context.Context, q *flowv1.GetHistoryRequest, out *connect.ServerStream[flowv1.GetHistoryResponse]) error {
	return transport.ServeHistory(q, out, func(time.Time) (*history.Record, error) { return n.Snapshot(), nil })
}

func (n *simulatedNode) ServerStatus(context.Context, *observerpb.ServerStatusRequest) (*observerpb.ServerStatusResponse, error) {
	return &observerpb.ServerStatusResponse{}, nil
}

func (n *simulatedNode) GetStatus(context.Context, *flowv1.GetStatusRequest) (*flowv1.GetStatusResponse, error) {
	return &flowv1.GetStatusResponse{Nodes: []*flowv1.NodeStatus{{State: "ok"}}}, nil
}

// callsEach is the number of workloads that each one calls, and by which it is called.
const callsEach = 6

// rowsOf makes the rows of one pod of each workload. Names, addresses and times vary, so they pack as badly as real ones.
func rowsOf(workloads []int, since time.Time) (rows history.Set) {
	random := rand.New(rand.NewPCG(uint64(since.UnixNano()), 0))
	type pod struct {
		end  *history.End
		name string
		addr netip.Addr
	}
	podOf := func(workload int) pod {
		namespace, app := fmt.Sprint("team-", workload/10), fmt.Sprint("app-", workload)
		labels := []string{
			"k8s:app.kubernetes.io/name=" + app,
			"k8s:io.cilium.k8s.namespace.labels.kubernetes.io/metadata.name=" + namespace,
			"k8s:io.cilium.k8s.policy.cluster=default",
			"k8s:io.cilium.k8s.policy.serviceaccount=" + app,
			"k8s:io.kubernetes.pod.namespace=" + namespace,
		}
		return pod{
			end:  &history.End{Labels: labels, Workload: "Deployment/" + app},
			name: fmt.Sprintf("%s/%s-%09x-%05x", namespace, app, random.Uint32(), random.IntN(1<<20)),
			addr: netip.AddrFrom4([4]byte{10, 244, byte(random.Int()), byte(random.Int())}),
		}
	}
	add := func(from, to pod, ingress bool) {
		first := since.Add(-time.Duration(random.Int64N(int64(time.Hour))))
		rows.Add(history.Row{
			Key:     history.Key{From: from.end, To: to.end, Protocol: types.ProtoTCP, Port: 8080, Ingress: ingress, Outcome: history.Allowed},
			First:   first,
			Last:    first.Add(time.Duration(random.Int64N(int64(since.Sub(first) + 1)))),
			Days:    1,
			Example: history.Example{FromAddr: from.addr, ToAddr: to.addr, FromPod: from.name, ToPod: to.name},
		})
	}

	for _, workload := range workloads {
		own := podOf(workload)
		for distance := 1; distance <= callsEach; distance++ {
			add(own, podOf(workload+distance), false)
			add(podOf(workload-distance), own, true)
		}
	}
	return rows
}
