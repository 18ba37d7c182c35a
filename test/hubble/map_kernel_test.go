package hubble

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/flow/drop"
	"github.com/weirnet/weir/pkg/flow/ring"
	"github.com/weirnet/weir/pkg/flow/server"
	"github.com/weirnet/weir/pkg/flow/transport"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/target"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/pkg/why"
)

func TestTheMapOfLargeClustersAndAFolderInChromium(t *testing.T) {
	const browser = "chromium-headless-shell"
	env := testutils.Kernel(t, testutils.Tool(browser), testutils.Tool("node"), testutils.File("../../cli/ui/node_modules/playwright-core"))
	ns := lab.Netns(env.Path())
	text, err := os.ReadFile("testdata/pairs.txt")
	require.NoError(t, err)
	var tangle []flow.Flow
	for line := range strings.Lines(string(text)) {
		ends := strings.Fields(line)
		tangle = append(tangle, allowed(ends[0], ends[1], 8080))
	}
	old, hello := allowed("shop/cron", "shop/db", 5432), denied("shop/api", "pay/gateway", 443)
	old.Time = old.Time.Add(-2 * time.Hour)
	hello.Type, hello.Ref = flow.Request, &policytypes.RuleRef{Resource: guard("pay"), Section: "ingress"}
	hello.L7 = &flow.L7{TLS: &flow.TLS{ServerName: "cards.example.com"}, Reason: "no rule allows the server name"}
	large := applications(37, 480)
	for i := range 119 {
		large = append(large, allowed(fmt.Sprint("batch/nightly-report-generator-", i), "data/db", 5432))
	}
	for _, f := range large {
		large = append(large, allowed(f.Source.Group(), "kube-system/coredns", 53))
	}

	dir := t.TempDir()
	require.NoError(t, os.CopyFS(dir+"/shop", os.DirFS("../../examples/shop")))
	sites, err := json.Marshal(map[string]site{
		"small": serve(t, ns, append(applications(8, 60), old, hello)), "large": serve(t, ns, large), "tangle": serve(t, ns, tangle),
		"month": serveMonth(t, ns), "folder": {URL: background(t, ns, "weir", "ui", dir+"/shop").url(), Path: dir + "/shop"},
		"busy": serveBusy(t, ns), "mesh": serve(t, ns, meshFlows()),
	})
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(dir+"/sites.json", sites, 0o600))
	path, err := exec.LookPath(browser)
	require.NoError(t, err)
	t.Log(run(t, ns, "node", "../../cli/ui/map.test.js", path, dir+"/sites.json"))
}

// site is a running page, with the pairs of workloads or the folder that it shows.
type site struct {
	URL   string   `json:"url"`
	Pairs []string `json:"pairs"`
	Path  string   `json:"path"`
}

// serve starts weir ui in front of an agent's server that has these flows.
func serve(t *testing.T, ns lab.Netns, flows []flow.Flow) site {
	return serveWith(t, ns, flows, func(s *server.Server) transport.Services { return struct{ transport.Services }{s} }) // without a history
}

func serveWith(t *testing.T, ns lab.Netns, flows []flow.Flow, services func(*server.Server) transport.Services, flags ...string) (s site) {
	agent := &server.Server{Flows: ring.New(&flow.Origin{Node: "n1"}, len(flows)), Agent: withoutPods{}, Socket: "@" + rand.Text()}
	for _, f := range flows {
		agent.Flows.Put(f)
		s.Pairs = append(s.Pairs, f.Source.Group()+" → "+f.Destination.Group())
	}
	var l net.Listener
	require.NoError(t, ns.Do(func() (err error) { l, err = net.Listen("unix", agent.Socket); return err }))
	go func() {
		_ = transport.Serve(t.Context(), l, "", transport.Handler(services(agent)), slog.New(slog.DiscardHandler))
	}()
	s.URL = background(t, ns, "weir", append([]string{"ui", "--server=unix://" + agent.Socket}, flags...)...).url()
	return s
}

type withoutPods struct{ server.Agent }

func (withoutPods) Status(context.Context) gen.Status                  { return gen.Status{Verdict: "ok"} }
func (withoutPods) EachPolicyText([]string, func(string, string, int)) {}
func (withoutPods) Policies() []*policytypes.Policy                    { return nil }
func (withoutPods) Endpoints() []*endpoint.Row                         { return nil }
func (withoutPods) Explain(why.Question) (target.Result, error) {
	return target.Result{}, errors.New("the pod is gone")
}

// applications returns the flows of similar applications, one in each namespace.
func applications(namespaces, workloads int) (flows []flow.Flow) {
	names := strings.Fields("shop pay auth search mail media data ops")
	for len(names) < namespaces {
		names = append(names, fmt.Sprint("team-", len(names)))
	}
	calls := []struct { // each adds one workload, and the first one two
		from, to string
		port     uint16
	}{
		{"gateway", "api", 8080}, {"api", "db", 5432}, {"cron", "api", 8080}, {"api", "cache", 6379}, {"api", "queue", 5672}, {"api-worker", "queue", 5672},
		{"exporter", "db", 5432}, {"gateway", "web", 80}, {"admin", "api", 8080}, {"api-worker", "storage", 9000}, {"backup", "storage", 9000}, {"web", "sessions", 6379},
	}
	for i := range workloads - namespaces {
		in, c := names[i%namespaces]+"/", calls[i/namespaces]
		flows = append(flows, allowed(in+c.from, in+c.to, c.port))
	}
	for i, name := range names {
		flows = append(flows, allowed(name+"/api-worker", name+"/db", 5432), allowed(name+"/gateway", "auth/gateway", 8443), allowed(names[i/3]+"/api", name+"/gateway", 8080))
		if i%8 < 2 || i == 3 {
			flows = append(flows, denied("data/cron", name+"/db", 5432))
		}
	}
	return flows
}

func allowed(from, to string, port uint16) flow.Flow {
	peer := func(workload, addr string, port uint16) flow.Peer {
		namespace, name, _ := strings.Cut(workload, "/")
		ls := labels.NewLabelArray(labels.New(labels.SourceK8s, "app", name), labels.New(labels.SourceK8s, labels.KeyPodNamespace, namespace),
			labels.New(labels.SourceK8s, labels.KeyNamespaceName, namespace), labels.New(labels.SourceK8s, labels.KeyCluster, "default"))
		return flow.Peer{End: &flow.End{Pod: workload + "-0", Workload: "StatefulSet/" + name, Labels: ls}, Addr: netip.MustParseAddr(addr), Port: port}
	}
	return flow.Flow{Time: time.Now(), Type: flow.Verdict, Verdict: policytypes.Allow, Direction: policytypes.Ingress, Protocol: types.ProtoTCP,
		Source: peer(from, "10.0.0.1", 40000), Destination: peer(to, "10.0.0.2", port)}
}

// meshFlows has namesakes in this cluster and in two peers, one of which has two replicas and two namespaces.
func meshFlows() []flow.Flow {
	inPeer := func(p *flow.Peer, replica, peer string) {
		p.Pod += replica + "@" + peer
		p.Workload = ""
		p.Labels = p.Labels.With(labels.New(labels.SourceK8s, labels.KeyCluster, peer))
	}

	flows := []flow.Flow{allowed("shop/web", "shop/api", 8080)}
	for _, call := range [][2]string{{"shop/api", "a"}, {"shop/api", "b"}, {"pay/api", "a"}} {
		f := allowed("shop/web", call[0], 8080)
		f.Direction = policytypes.Egress
		inPeer(&f.Destination, call[1], "west")
		flows = append(flows, f)
	}

	f := denied("shop/web", "shop/api", 8080)
	inPeer(&f.Source, "a", "north")
	return append(flows, f)
}

func denied(from, to string, port uint16) flow.Flow {
	f := allowed(from, to, port)
	f.Type, f.Verdict, f.Reason = flow.Drop, policytypes.Deny, drop.Policy
	f.Ref = &policytypes.RuleRef{Kind: policytypes.KindDefaultDeny, Isolated: []policytypes.Resource{guard(f.Destination.Namespace())}}
	return f
}

func guard(namespace string) policytypes.Resource {
	return policytypes.Resource{Kind: "CiliumNetworkPolicy", Namespace: namespace, Name: "guard", File: "guard.yaml", Line: 1}
}
