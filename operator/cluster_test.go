package main

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/client-go/rest"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/k8s"
	"github.com/weirnet/weir/pkg/sharing/store/storetest"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

const (
	account  = "system:serviceaccount:kube-system:"
	crds     = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/"
	own      = "/apis/weir.net/v1alpha1/"
	nodes    = "/api/v1/nodes"
	pods     = "/api/v1/namespaces/default/pods"
	policies = "/apis/cilium.io/v2/namespaces/default/ciliumnetworkpolicies"
)

// cluster is an API server with the chart, whose rights all operators and agents have.
type cluster struct {
	*apiserver.Server
	*testing.T
	netns string
	admin k8s.Own
}

func startCluster(t *testing.T, env *testutils.Env) cluster {
	c := cluster{Server: apiserver.Start(t, apiserver.Options{Netns: env.Path()}), T: t, netns: env.Path()}
	chart, err := exec.CommandContext(t.Context(), apiserver.Program("helm"), "template", "weir", "../install/chart", "--namespace=kube-system",
		"--kube-version=1.34.0", "--set=ipam=cluster-pool,identityStore=crd").CombinedOutput()
	require.NoError(t, err, "%s", chart)
	c.Apply(string(chart))
	c.must("DELETE", "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations/weir", "") // no pod serves it
	c.admin = c.client("admin", "").Own()
	return c
}

// step runs a subtest, and ends the test if it fails.
func (c cluster) step(name string, run func(cluster)) {
	if !c.Run(name, func(t *testing.T) { run(cluster{c.Server, t, c.netns, c.admin}) }) {
		c.FailNow()
	}
}

// config returns the credentials of the admin, or of a ServiceAccount whose token names a node.
func (c cluster) config(user, node string) *rest.Config {
	config, err := k8s.Access{Kubeconfig: c.Admin}.Config()
	require.NoError(c, err)
	if user != "admin" {
		config.Impersonate = rest.ImpersonationConfig{UserName: account + user, Extra: map[string][]string{"authentication.kubernetes.io/node-name": {node}}}
	}
	ctx, cancel := context.WithCancel(context.Background())
	c.Cleanup(cancel)
	config.Dial = func(dial context.Context, network, address string) (net.Conn, error) {
		conn, err := c.Dial(dial, network, address)
		if err == nil {
			context.AfterFunc(ctx, func() { conn.Close() })
		}
		return conn, err
	}
	return config
}

func (c cluster) client(user, node string) *k8s.Client {
	client, err := k8s.ClientFor(c.config(user, node))
	require.NoError(c, err)
	return client
}

// proxy serves the API server without TLS inside a namespace, and returns a kubeconfig for it. It
// passes each successful write to wrote, which must kill the writer.
func (c cluster) proxy(netns, user, node string, wrote func(*http.Request), before ...func(*http.Request) error) string {
	var l net.Listener
	require.NoError(c, lab.Netns(netns).Do(func() (err error) { l, err = net.Listen("tcp", "127.0.0.1:0"); return err }))
	target, _ := url.Parse(c.URL)
	transport, err := rest.TransportFor(c.config(user, node))
	require.NoError(c, err)
	for _, f := range before {
		transport = hook{transport, f}
	}
	s := &http.Server{Handler: &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(target) }, Transport: transport, FlushInterval: -1, ErrorLog: quiet,
		ModifyResponse: func(r *http.Response) error {
			if wrote != nil && r.Request.Method != http.MethodGet && r.StatusCode < 300 {
				wrote(r.Request)
				<-r.Request.Context().Done() // the writer dies without the answer
			}
			return nil
		},
	}}
	go s.Serve(l)
	c.Cleanup(func() { s.Close() })
	path := filepath.Join(c.TempDir(), "kubeconfig")
	require.NoError(c, os.WriteFile(path, fmt.Appendf(nil,
		"{clusters: [{name: c, cluster: {server: 'http://%s'}}], contexts: [{name: c, context: {cluster: c}}], current-context: c}", l.Addr()), 0o600))
	return path
}

var quiet = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)

func (c cluster) command(ctx context.Context, kubeconfig string, flags ...string) *exec.Cmd {
	return exec.CommandContext(ctx, "nsenter", append([]string{"--net=" + c.netns, box.Binary(c, "weir-operator"), "--kubeconfig=" + kubeconfig,
		"--own-kinds", "--webhook-addr=", "--health-addr="}, flags...)...)
}

// operator runs a replica until the end of the step.
func (c cluster) operator(flags ...string) *apiserver.Process {
	log := filepath.Join(c.TempDir(), "operator.log")
	c.Cleanup(func() {
		if c.Failed() {
			c.Log(apiserver.Tail(log))
		}
	})
	return apiserver.Run(c, c.command(context.Background(), c.Kubeconfig(account+"weir-operator"), flags...), log)
}

// kills counts the deaths of operators by their last write, such as "DELETE weirnodes".
type kills struct {
	mu    sync.Mutex
	after map[string]int
}

func (k *kills) note(r *http.Request) {
	resource, _, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, own), "/")
	k.mu.Lock()
	defer k.mu.Unlock()
	k.after[r.Method+" "+resource]++
}

func (k *kills) counts() map[string]int {
	k.mu.Lock()
	defer k.mu.Unlock()
	return maps.Clone(k.after)
}

func (k *kills) clear() {
	k.mu.Lock()
	defer k.mu.Unlock()
	clear(k.after)
}

// awaitKills waits until an operator was killed after each of these writes.
func (c cluster) awaitKills(k *kills, writes ...string) {
	c.Helper()
	for _, write := range writes {
		c.retry("a kill after "+write, func(context.Context) error {
			if counts := k.counts(); counts[write] == 0 {
				return fmt.Errorf("the kills are %v", counts)
			}
			return nil
		})
	}
}

// doomedOperator runs one operator after the other until the end of the step. Each gets SIGKILL
// after its first write, before it sees the answer.
func (c cluster) doomedOperator(flags ...string) *kills {
	k := &kills{after: map[string]int{}}
	var running atomic.Pointer[context.CancelFunc]
	kubeconfig, ended := c.proxy(c.netns, "weir-operator", "", func(r *http.Request) { k.note(r); (*running.Load())() }), make(chan struct{})
	go func() {
		defer close(ended)
		for c.Context().Err() == nil {
			ctx, kill := context.WithCancel(c.Context())
			running.Store(&kill)
			c.command(ctx, kubeconfig, append(flags, "--leader-elect=false")...).Run()
			kill()
		}
	}()
	c.Cleanup(func() { <-ended })
	return k
}

func (c cluster) must(method, path, format string, args ...any) string {
	c.Helper()
	code, answer := c.Do(method, path, fmt.Sprintf(format, args...))
	require.Less(c, code, 300, "%s %s: %s", method, path, answer)
	return answer
}

// retry repeats a call until it succeeds.
func (c cluster) retry(what string, call func(context.Context) error) {
	c.Helper()
	storetest.Retry(c.T, what, func(ctx context.Context) error {
		err := call(ctx)
		if err != nil {
			time.Sleep(100 * time.Millisecond)
		}
		return err
	})
}

// await waits until the object at a path has a text.
func (c cluster) await(path, part string) {
	c.Helper()
	c.retry(path, func(context.Context) error {
		if _, answer := c.Do("GET", path, ""); !strings.Contains(answer, part) {
			return fmt.Errorf("no %s in %.3000s", part, answer)
		}
		return nil
	})
}

// install runs an operator until the own kinds are there.
func (c cluster) install() {
	defer c.operator("--leader-elect=false").Kill()
	for _, resource := range []string{"weirclaims", "weirendpointslices", "weiridentities", "weirnodes", "weirpools"} {
		c.await(own+resource, `"items":[`)
	}
}

// create makes an object of an own kind, and returns the answer.
func (c cluster) create(kind, name, rest string) (int, string) {
	path := own + strings.Replace(strings.ToLower(kind)+"s", "tys", "ties", 1)
	return c.Do("POST", path, fmt.Sprintf("{apiVersion: weir.net/v1alpha1, kind: %s, metadata: {name: %s}, %s}", kind, name, rest))
}

func (c cluster) mustCreate(kind, name, rest string) {
	c.Helper()
	code, answer := c.create(kind, name, rest)
	require.Equal(c, http.StatusCreated, code, answer)
}

// pod creates the object of a pod and returns its UID.
func (c cluster) pod(node, name, role string) string {
	answer := c.must("POST", pods, "{metadata: {name: %s, labels: {role: %s}}, spec: {nodeName: %s, containers: [{name: c, image: i}]}}", name, role, node)
	_, rest, _ := strings.Cut(answer, `"uid":"`)
	return rest[:36]
}

func list[T any](c cluster, r k8s.Resource[T]) []T {
	all, err := r.List(c.Context())
	require.NoError(c, err)
	return all
}
