package load

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"github.com/weirnet/weir/pkg/k8s/v1alpha1"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/kube/apiserver"
)

const (
	nodes       = "/api/v1/nodes"
	ownSlices   = "/apis/weir.net/v1alpha1/weirendpointslices"
	localSlice  = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices/server"
	localPolicy = "/apis/networking.k8s.io/v1/namespaces/default/networkpolicies/server"
	localPods   = 30 // beside client and server
)

var (
	ownAddress = netip.MustParseAddr("172.20.0.1")
	ownPods    = netip.MustParsePrefix("10.78.0.0/24")
	frontend   = netip.MustParseAddrPort("10.96.0.50:80")
)

// cluster is an API server with the objects of the Node "box", and of a number of pods elsewhere.
type cluster struct {
	env  *testutils.Env
	api  *apiserver.Server
	pods int

	mu     sync.Mutex
	counts map[string]int // see count
}

func startCluster(t testing.TB) *cluster {
	etcd := "etcd"
	if _, isBenchmark := t.(*testing.B); isBenchmark {
		etcd = apiserver.CurrentEtcd
	}
	env := testutils.Kernel(t, apiserver.Needs("ip", "nft", "kube-proxy", etcd)...)

	c := &cluster{env: env, counts: map[string]int{}, api: apiserver.Start(t, apiserver.Options{Netns: env.Path(), Etcd: etcd})}
	c.must(t, http.MethodPost, nodes, nodeObject("box", ownAddress, ownPods))
	for name, app := range localApps() {
		c.must(t, http.MethodPost, "/api/v1/namespaces/default/pods", fmt.Sprintf("{metadata: {name: %s, labels: {app: %s}}, spec: {nodeName: box, containers: [{name: c, image: i}]}}", name, app))
	}
	c.must(t, http.MethodPost, strings.TrimSuffix(localPolicy, "/server"), "{metadata: {name: server}, spec: {podSelector: {matchLabels: {app: server}}, ingress: [{}]}}")
	c.must(t, http.MethodPost, "/api/v1/namespaces/default/services", fmt.Sprintf("{metadata: {name: server}, spec: {clusterIP: %s, ports: [{port: 80, protocol: UDP}]}}", frontend.Addr()))
	c.must(t, http.MethodPost, strings.TrimSuffix(localSlice, "/server"), "{metadata: {name: server, labels: {kubernetes.io/service-name: server}}, addressType: IPv4, endpoints: []}")
	return c
}

// localApps returns the label app of each pod of the Node "box".
func localApps() map[string]string {
	apps := map[string]string{"client": "client", "server": "server"}
	for i := range localPods {
		apps[fmt.Sprint("local-", i)] = fmt.Sprint("local-", i/3)
	}
	return apps
}

func (c *cluster) do(method, path, body string) error {
	if code, answer := c.api.Do(method, path, body); code >= 300 {
		return fmt.Errorf("%s %s: %s", method, path, answer)
	}
	return nil
}

func (c *cluster) must(t testing.TB, method, path, body string) {
	t.Helper()
	require.NoError(t, c.do(method, path, body))
}

// grow adds nodes and their objects until the cluster has a number of pods. With published, it also adds those of the store crd.
func (c *cluster) grow(t testing.TB, pods int, published bool) {
	etcd, err := clientv3.New(clientv3.Config{Endpoints: []string{"127.0.0.1:2379"}, Logger: zap.NewNop(), DialOptions: []grpc.DialOption{
		grpc.WithNoProxy(), grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) { return c.api.Dial(ctx, "tcp", address) }),
	}})
	require.NoError(t, err)
	defer func() { require.NoError(t, etcd.Close()) }()
	var g errgroup.Group
	g.SetLimit(4)
	for node := c.pods / podsOfNode; node < pods/podsOfNode; node++ {
		g.Go(func() error {
			first := node * podsOfNode / podsOfApp
			namespace, objects := namespaceOf(first), map[string]string{}
			if published {
				objects = publishedObjects(node)
			}
			objects[fmt.Sprint("minions/node-", node)] = remoteNode(node)
			err := c.do(http.MethodPost, "/api/v1/namespaces", "metadata: {name: "+namespace+"}")
			for app := first; app < first+appsOfNamespace && err == nil; app++ {
				key := fmt.Sprint(namespace, "/app-", app)
				objects["endpointslices/"+key], objects["networkpolicies/"+key] = sliceObject(app), policyObject(app)
				for i := app * podsOfApp; i < (app+1)*podsOfApp; i++ {
					objects["pods/"+namespace+"/"+podName(i)] = podObject(i)
				}
				err = c.do(http.MethodPost, "/api/v1/namespaces/"+namespace+"/services", serviceObject(app))
			}
			for key, text := range objects { // the API server needs a revision for each object
				if err == nil {
					_, err = etcd.Put(t.Context(), "/registry/"+key, text)
				}
			}
			return err
		})
	}
	require.NoError(t, g.Wait())
	c.pods = pods
}

// change is one kind of change. Each number gives another one.
type change struct {
	name string
	make func(c *cluster, n int) error
}

func (ch change) next(c *cluster) error { return ch.make(c, c.count(ch.name)) }

// count returns how often it was called with this key before.
func (c *cluster) count(key string) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.counts[key]++
	return c.counts[key] - 1
}

// target spreads the changes of a kind over the apps. Each second change of an object undoes the last.
func (c *cluster) target(kind string, n int) (app int, away bool) {
	app = n % (c.pods / podsOfApp)
	return app, c.count(fmt.Sprint(kind, app))%2 == 0
}

var (
	podChange = change{"pod", func(c *cluster, n int) error {
		app, away := c.target("pod", n)
		label := map[bool]int{true: app ^ 1, false: app}[away]
		return c.do(http.MethodPatch, "/api/v1/namespaces/"+namespaceOf(app)+"/pods/"+podName(app*podsOfApp), fmt.Sprintf("metadata: {labels: {app: app-%d}}", label))
	}}
	entryChange = change{"entry", func(c *cluster, n int) error { // a node publishes other labels for its first pod
		node := n % (c.pods / podsOfNode)
		first := node * podsOfNode
		entries := make([]v1alpha1.Endpoint, v1alpha1.SliceSize)
		for k := range entries {
			entries[k] = entryOf(first+k, (first+k)/podsOfApp)
		}
		if c.count(fmt.Sprint("entry", node))%2 == 0 {
			entries[0] = entryOf(first, (first/podsOfApp)^1)
		}

		text, _ := json.Marshal(entries)
		return c.do(http.MethodPatch, fmt.Sprintf("%s/node-%d-0", ownSlices, node), fmt.Sprintf(`{"spec": {"endpoints": %s}}`, text))
	}}
	sliceChange = change{"slice", func(c *cluster, n int) error {
		app, away := c.target("slice", n)
		return c.do(http.MethodPatch, fmt.Sprintf("/apis/discovery.k8s.io/v1/namespaces/%s/endpointslices/app-%d", namespaceOf(app), app), "{"+endpointsOf(app, !away)+"}")
	}}
	nodeChange = change{"node", func(c *cluster, n int) error {
		return c.do(http.MethodPatch, fmt.Sprint(nodes, "/node-", n%(c.pods/podsOfNode)), fmt.Sprintf("metadata: {labels: {round: r%d}}", n))
	}}
	policyChange = change{"policy", func(c *cluster, n int) error {
		app := n % (c.pods / podsOfApp)
		return c.do(http.MethodPatch, fmt.Sprintf("/apis/networking.k8s.io/v1/namespaces/%s/networkpolicies/app-%d", namespaceOf(app), app),
			"{spec: {"+ingressFrom(fmt.Sprint("app-", app^1), 1+n%60000)+"}}")
	}}
	joinChange = change{"join", func(c *cluster, n int) error { // a Node comes or goes
		const spare = 2000
		if code, _ := c.api.Do(http.MethodDelete, fmt.Sprint(nodes, "/node-", spare), ""); code == http.StatusOK {
			return nil
		}
		return c.do(http.MethodPost, nodes, remoteNode(spare))
	}}
)
