package importer_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	authenticationv1 "k8s.io/api/authentication/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"

	"github.com/weirnet/weir/operator/mesh/importer"
	"github.com/weirnet/weir/pkg/k8s"
	"github.com/weirnet/weir/pkg/k8s/v1alpha1"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/mesh/meshapi"
	"github.com/weirnet/weir/pkg/sharing/store"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/kube/apiserver"
)

const (
	own      = "/apis/weir.net/v1alpha1/"
	crdsPath = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
	rbac     = "/apis/rbac.authorization.k8s.io/v1/"
	secrets  = "/api/v1/namespaces/kube-system/secrets"
	operator = "system:serviceaccount:kube-system:weir-operator"
)

// network has the clusters of a test. Each listens in its own namespace, and an importer reaches
// the one with the number K as port 7000+K.
type network struct {
	testing.TB // of the running step
	root       testing.TB
	clusters   []*cluster
}

func newNetwork(t testing.TB) *network { return &network{TB: t, root: t} }

// cluster has pods in 10.K.0.0/16 and nodes in 198.19.K.0/24, and calls itself "default".
type cluster struct {
	*network
	api   *apiserver.Server
	netns *testutils.Netns
	name  string
	k     int
	token string // of its reading account
	log   string // the file of its importer
	admin *k8s.Client

	stopImporter func()
	requests     sync.Map // of its importer to its own server, as "GET /path"
	views        atomic.Pointer[[]meshapi.View]

	mu    sync.Mutex
	away  bool // for other clusters
	conns []net.Conn

	hung atomic.Value // the one of its two URLs that does not answer
}

func (n *network) step(name string, run func(t *testing.T)) {
	parent := n.TB.(*testing.T)
	ok := parent.Run(name, func(t *testing.T) {
		n.TB = t
		defer func() { n.TB = parent }()
		run(t)
	})
	if !ok {
		parent.FailNow()
	}
}

func (n *network) add(name string) *cluster {
	c := &cluster{network: n, name: name, k: len(n.clusters) + 1, netns: testutils.NewNetns(n.TB), stopImporter: func() {}}
	n.clusters = append(n.clusters, c)
	c.api = apiserver.Start(n.TB, apiserver.Options{Netns: c.netns.Path()})
	c.log = filepath.Join(n.TempDir(), "importer.log")
	c.admin = c.client(c.api.Admin, func(*rest.Config) {})
	t := n.TB
	t.Cleanup(func() {
		c.stopImporter()
		if t.Failed() {
			t.Log(apiserver.Tail(c.log))
		}
	})

	for _, resource := range []string{"weirnodes", "weiridentities", "weirclaims", "weirendpointslices"} {
		text, err := os.ReadFile("../../crds/" + resource + ".yaml")
		require.NoError(n, err)
		c.must("POST", crdsPath, "%s", text)
		c.awaitStatus(own+resource, http.StatusOK)
	}

	c.must("POST", "/api/v1/namespaces/kube-system/serviceaccounts", "metadata: {name: reader}")
	var request authenticationv1.TokenRequest
	answer := c.must("POST", "/api/v1/namespaces/kube-system/serviceaccounts/reader/token", "spec: {expirationSeconds: 86400}")
	require.NoError(n, json.Unmarshal([]byte(answer), &request))
	c.token = request.Status.Token
	c.grant("reader", "system:serviceaccount:kube-system:reader", meshapi.ReaderRules())
	return c
}

func (c *cluster) client(kubeconfig string, change func(*rest.Config)) *k8s.Client {
	config, err := k8s.Access{Kubeconfig: kubeconfig}.Config()
	require.NoError(c, err)
	ctx, cancel := context.WithCancel(context.Background())
	c.root.Cleanup(cancel)
	config.Dial = func(dial context.Context, network, address string) (net.Conn, error) {
		conn, err := c.api.Dial(dial, network, address)
		if err == nil {
			context.AfterFunc(ctx, func() { _ = conn.Close() })
		}
		return conn, err
	}
	change(config)

	client, err := k8s.ClientFor(config)
	require.NoError(c, err)
	return client
}

func (c *cluster) must(method, path, format string, args ...any) string {
	c.Helper()
	code, answer := c.api.Do(method, path, fmt.Sprintf(format, args...))
	require.Less(c, code, 300, "%s %s: %s", method, path, answer)
	return answer
}

// put creates an object, or merges it into the present one.
func (c *cluster) put(path, name, format string, args ...any) {
	c.Helper()
	if code, answer := c.api.Do("POST", path, fmt.Sprintf(format, args...)); code != http.StatusConflict {
		require.Equal(c, http.StatusCreated, code, answer)
		return
	}
	c.must("PATCH", path+"/"+name, format, args...)
}

func (n *network) await(check func(t *assert.CollectT)) {
	n.Helper()
	require.EventuallyWithT(n, check, 2*time.Minute, 50*time.Millisecond)
}

func (c *cluster) awaitStatus(path string, want int) {
	c.Helper()
	c.await(func(t *assert.CollectT) {
		code, answer := c.api.Do("GET", path, "")
		assert.Equal(t, want, code, answer)
	})
}

func asJSON(v any) []byte {
	text, _ := json.Marshal(v) // the tests' values can be encoded
	return text
}

func (c *cluster) grant(role, user string, rules []rbacv1.PolicyRule) {
	c.put(rbac+"clusterroles", role, "{metadata: {name: %s}, rules: %s}", role, asJSON(rules))
	c.put(rbac+"clusterrolebindings", role, "{metadata: {name: %s}, roleRef: {kind: ClusterRole, name: %[1]s}, subjects: [{kind: User, name: %q}]}", role, user)
}

// enable does what a first join does before it writes the WeirPeer.
func (c *cluster) enable() {
	fromChart := rbacv1.PolicyRule{APIGroups: []string{"weir.net"}, Resources: []string{"weirnodes"}, Verbs: []string{"list", "watch"}}
	c.grant("operator", operator, append(meshapi.OperatorRules(), fromChart))
	for _, crd := range meshapi.CRDs() {
		c.must("POST", crdsPath, "%s", crd)
	}
	c.awaitStatus(meshapi.PeersPath, http.StatusOK)
}

func (c *cluster) removeKinds() {
	for _, resource := range []string{meshapi.PeerResource, meshapi.NodeResource} {
		c.must("DELETE", crdsPath+"/"+resource+".weir.net", "")
		c.awaitStatus(crdsPath+"/"+resource+".weir.net", http.StatusNotFound)
	}
}

func (c *cluster) url() string { return fmt.Sprintf("https://127.0.0.1:%d", 7000+c.k) }

// secondURL stands for another API server of the cluster.
func (c *cluster) secondURL() string { return fmt.Sprintf("https://127.0.0.1:%d", 7200+c.k) }

func (c *cluster) setSecret(peer *cluster, token string) {
	ca, err := os.ReadFile(peer.api.CAFile)
	require.NoError(c, err)
	c.put(secrets, peer.name, "{metadata: {name: %s}, stringData: {token: %q, ca.crt: %q}}", peer.name, token, ca)
}

func (c *cluster) addPeer(peer *cluster) {
	c.grant("secret-"+peer.name, operator, meshapi.SecretRules(peer.name))
	c.setSecret(peer, peer.token)
	c.must("POST", meshapi.PeersPath, `{apiVersion: weir.net/v1alpha1, kind: WeirPeer, metadata: {name: %s},
 spec: {servers: [%q], secret: %[1]s, podCIDRs: [10.%[3]d.0.0/16], nodeCIDRs: [198.19.%[3]d.0/24]}}`, peer.name, peer.url(), peer.k)
}

func (c *cluster) setSpec(peer *cluster, spec string, args ...any) {
	c.must("PATCH", meshapi.PeersPath+"/"+peer.name, "spec: "+spec, args...)
}

// setAway cuts the API server from the importers of other clusters, or ends that.
func (c *cluster) setAway(away bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.away = away
	for _, conn := range c.conns {
		_ = conn.Close() // it may be closed already
	}
	c.conns = nil
}

func dialPeer(ctx context.Context, clusters []*cluster, address string) (net.Conn, error) {
	for _, c := range clusters {
		url := "https://" + address
		if url != c.url() && url != c.secondURL() {
			continue
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.away {
			break
		}
		conn, err := c.api.Dial(ctx, "tcp", "127.0.0.1:6443")
		if err != nil {
			return nil, err
		}
		conn = &hangingConn{Conn: conn, hangs: func() bool { return c.hung.Load() == url }}
		c.conns = append(c.conns, conn)
		return conn, nil
	}
	return nil, errors.New("no route to " + address)
}

// hangingConn holds back what it reads, as a path that drops packets does.
type hangingConn struct {
	net.Conn
	hangs  func() bool
	closed atomic.Bool
}

func (c *hangingConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	for c.hangs() && !c.closed.Load() {
		time.Sleep(10 * time.Millisecond)
	}
	return n, err
}

func (c *hangingConn) Close() error {
	c.closed.Store(true)
	return c.Conn.Close()
}

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// Sync and Status make a cluster the controller of its Services.
func (c *cluster) Sync(_ context.Context, views []meshapi.View) error {
	c.views.Store(&views)
	return nil
}

func (c *cluster) Status(string) (meshapi.Probe, []meshapi.Refusal) {
	return meshapi.Probe{State: meshapi.Answering, Message: "3 of 3 nodes"}, nil
}

var usual = importer.Limits{Grace: time.Second, LabelSets: meshapi.MaxLabelSets}

// startImporter replaces the running one. It has the rights of an operator after a join.
func (c *cluster) startImporter(limits importer.Limits) {
	c.stopImporter()
	log, err := os.OpenFile(c.log, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	require.NoError(c, err)
	client := c.client(c.api.Kubeconfig(operator), func(config *rest.Config) {
		config.Wrap(func(next http.RoundTripper) http.RoundTripper {
			return roundTripper(func(r *http.Request) (*http.Response, error) {
				c.requests.Store(r.Method+" "+r.URL.Path, true)
				return next.RoundTrip(r)
			})
		})
	})

	config := importer.Config{
		Client:    client,
		Namespace: "kube-system",
		Log:       slog.New(slog.NewTextHandler(log, nil)),
		Services:  func(context.Context, *sync.WaitGroup) importer.Services { return c },
	}
	clusters := slices.Clone(c.clusters)
	dial := func(ctx context.Context, _, address string) (net.Conn, error) {
		return dialPeer(ctx, clusters, address)
	}

	ctx, cancel := context.WithCancel(context.Background())
	var group sync.WaitGroup
	group.Go(func() { importer.RunQuickly(ctx, config, limits, dial) })
	c.stopImporter = sync.OnceFunc(func() {
		cancel()
		group.Wait()
		_ = log.Close() // it has no buffer
	})
}

func (c *cluster) sent() (requests []string) {
	for request := range c.requests.Range {
		requests = append(requests, request.(string))
	}
	return requests
}

// node adds the node nI, with the address 198.19.K.I and the prefix 10.K.I.0/24.
func (c *cluster) node(i int) {
	c.nodeAt(fmt.Sprint("n", i), fmt.Sprintf("198.19.%d.%d", c.k, i), fmt.Sprintf("10.%d.%d.0/24", c.k, i))
}

func (c *cluster) nodeAt(name, address, prefix string) {
	c.must("POST", "/api/v1/nodes", "{metadata: {name: %s}, spec: {podCIDRs: [%s]}, status: {addresses: [{type: InternalIP, address: %s}]}}", name, prefix, address)
}

// pod is an entry of a slice, with its labels.
type pod struct {
	name, address string
	labels        labels.LabelArray
}

func (c *cluster) pod(name, address string, more ...string) pod {
	set, err := labels.ParseArray(append([]string{"k8s:app=" + name, "k8s:" + labels.KeyCluster + "=default"}, more...)...)
	require.NoError(c, err)
	return pod{name, address, set}
}

// publish writes a slice such as n1-0 and its identities, as an agent does.
func (c *cluster) publish(slice string, pods ...pod) {
	c.Helper()
	entries := []v1alpha1.Endpoint{}
	for _, p := range pods {
		id, err := c.admin.Own().ClaimIdentity(c.Context(), p.labels, metav1.ObjectMeta{}, nil)
		require.NoError(c, err)
		entries = append(entries, v1alpha1.Endpoint{
			Addresses: []string{p.address}, Identity: id.Spec.Number, Set: store.SetName(p.labels), Pod: "shop/" + p.name, UID: p.name,
		})
	}
	c.put(own+"weirendpointslices", slice, "{apiVersion: weir.net/v1alpha1, kind: WeirEndpointSlice, metadata: {name: %s}, spec: {node: %s, endpoints: %s}}",
		slice, slice[:strings.LastIndex(slice, "-")], asJSON(entries))
}

// copiedPods returns the labels of the peers' pods as an agent finds them, by "NODE ADDRESS".
func (c *cluster) copiedPods(t require.TestingT) map[string]string {
	lists, err := c.admin.Own().Slices.List(context.Background())
	require.NoError(t, err)
	identities, err := c.admin.Own().Identities.List(context.Background())
	require.NoError(t, err)

	sets := map[string]string{}
	for _, id := range identities {
		text := strings.Join(id.Spec.Labels, ",")
		sets[fmt.Sprint(id.Name, id.Spec.Number)] = strings.NewReplacer("k8s:", "", labels.KeyCluster, "cluster").Replace(text)
	}
	pods := map[string]string{}
	for _, s := range lists {
		for _, e := range s.Spec.Endpoints {
			if strings.Contains(s.Spec.Node, "@") {
				pods[s.Spec.Node+" "+e.Addresses[0]] = sets[fmt.Sprint("i-"+e.Set, e.Identity)]
			}
		}
	}
	return pods
}

func (c *cluster) awaitPods(want map[string]string) {
	c.Helper()
	c.await(func(t *assert.CollectT) { assert.Equal(t, want, c.copiedPods(t)) })
}

func with(pods map[string]string, key, value string) map[string]string {
	pods = maps.Clone(pods)
	pods[key] = value
	return pods
}

// copies returns the resource versions of all objects that are copied from a peer, by their paths.
func (c *cluster) copies(t require.TestingT, peer *cluster) map[string]string {
	versions := map[string]string{}
	for _, resource := range []string{"weirendpointslices", "weiridentities", meshapi.NodeResource} {
		all, err := k8s.Metadata(c.admin, own+resource).Selected(meshapi.PeerLabel + "=" + peer.name).List(context.Background())
		if !k8s.NotFound(err) {
			require.NoError(t, err)
		}
		for _, o := range all {
			versions[resource+"/"+o.Name] = o.ResourceVersion
		}
	}
	return versions
}

// awaitPeer waits until the operator has seen the present spec, and the status passes a check.
func (c *cluster) awaitPeer(peer *cluster, check func(*assert.CollectT, meshapi.PeerStatus)) {
	c.Helper()
	c.await(func(t *assert.CollectT) {
		o, err := k8s.At[meshapi.WeirPeer](c.admin, meshapi.PeersPath).Get(context.Background(), peer.name)
		require.NoError(t, err)
		assert.Equal(t, o.Generation, o.Status.ObservedGeneration)
		check(t, o.Status)
	})
}

// awaitState waits for a state whose problem has a text, or is empty.
func (c *cluster) awaitState(peer *cluster, state meshapi.State, problem string) {
	c.Helper()
	c.awaitPeer(peer, func(t *assert.CollectT, s meshapi.PeerStatus) {
		assert.Equal(t, state, s.State)
		assert.Contains(t, s.Problem, problem)
		assert.Equal(t, problem == "", s.Problem == "", s.Problem)
	})
}

// awaitRefused waits until exactly these objects are refused, each with a text in its reason.
func (c *cluster) awaitRefused(peer *cluster, want map[string]string) {
	c.Helper()
	c.awaitPeer(peer, func(t *assert.CollectT, s meshapi.PeerStatus) {
		assert.Equal(t, len(want), s.RefusedCount, s.Refused)
		for _, r := range s.Refused {
			if assert.Contains(t, want, r.Kind+" "+r.Name) {
				assert.Contains(t, r.Reason, want[r.Kind+" "+r.Name])
			}
		}
	})
}
