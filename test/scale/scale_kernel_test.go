package scale

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/k8s"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/sharing/kvstore"
	"github.com/weirnet/weir/pkg/sharing/store"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/testutils/testmode"
	"github.com/weirnet/weir/pkg/util/wait"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

const (
	setsOfNode     = 10 // label sets; each is on five nodes
	changesASecond = 15
	patience       = 10 * time.Minute
)

// simulation is a cluster of two real nodes and many simulated ones.
type simulation struct {
	*box.Cluster
	*testing.T
	ctx     context.Context
	running sync.WaitGroup
	nodes   []*fakeNode
}

type fakeNode struct {
	store.Store
	lab.NodeSpec
	pods []store.Endpoint
}

func TestWithEtcd(t *testing.T) {
	s := start(t, testutils.Kernel(t, apiserver.Needs("nft", "curl")...), testmode.Size(10, 1000), apiserver.Program("etcd"))
	urls := []string{"unix://" + filepath.Join(s.Dir(), lab.EtcdSocket)}
	for _, n := range s.nodes {
		one, err := kvstore.New(kvstore.Config{Access: kvstore.Access{Endpoints: urls}, Node: n.Name, Logger: slog.New(slog.DiscardHandler), Lease: time.Hour})
		require.NoError(t, err)
		n.Store = one
		s.running.Go(func() { <-s.ctx.Done(); one.Run(s.ctx, store.Unread{}) }) // only to close it
	}
	s.fill()
	s.Log("Only the real agents watch.")
	s.churn()
	s.Log("All nodes watch, which costs etcd most of a core in the long form.")
	stop := s.watch(urls[0])
	changes := s.churn()
	each := float64(stop()) / float64(len(s.nodes)) / changes
	s.Logf("a change is %.0f B on the wire to each node", each)
	require.Greater(t, each, 200.0, "etcd has not sent each change to each node")
}

func TestWithTheAPIServer(t *testing.T) {
	s := start(t, testutils.Kernel(t, apiserver.Needs("nft", "curl")...), testmode.Size(10, 200), "")
	api := apiserver.Start(t, apiserver.Options{Netns: string(s.Node()), Addr: netip.MustParseAddr("198.19.0.254"), Flags: []string{"--endpoint-reconciler-type=none"}})
	box.CreateCRDs(t, api, "*")
	for _, b := range s.Boxes {
		b.Restart(t, "--kubeconfig="+api.Admin, "--identity-store=crd")
	}
	for _, n := range s.nodes {
		client, err := k8s.NewClient(k8s.Access{Kubeconfig: api.Admin, Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
			c, err := api.Dial(ctx, network, address)
			if err == nil {
				context.AfterFunc(s.ctx, func() { c.Close() })
			}
			return c, err
		}})
		require.NoError(t, err)
		n.Store = k8s.NewStore(client, n.Name)
		s.running.Go(func() { n.Run(s.ctx, store.Unread{}) })
	}
	s.fill()
	s.churn()
}

// start starts the real nodes, which know the simulated ones by their Node objects. A server on the
// first one allows the pod "first" and half of the simulated pods.
func start(t *testing.T, env *testutils.Env, nodes int, etcd string) *simulation {
	s, real := &simulation{T: t}, lab.NodeSpecs(2)
	files := map[string]string{"server.yaml": box.PodYAML("t", "server", "", ""), "policy.yaml": `{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy,
  metadata: {name: server, namespace: t}, spec: {podSelector: {}, ingress: [{from: [{podSelector: {matchLabels: {half: first}}}]}]}}`}
	for _, half := range []string{"first", "second"} {
		files[half+".yaml"] = box.PodYAML("t", half, "half="+half, "")
	}
	s.Cluster = box.StartCluster(t, box.Options{BPFRoot: env.BPFRoot, Etcd: etcd, Files: files, AgentFlags: []string{"--prometheus-serve-addr=9962"}},
		real, lab.Pod{Namespace: "t", Name: "server", Node: "n1"})
	all := real
	for i := range nodes {
		a, b := byte(i/250), byte(i%250+1)
		n := lab.NodeSpec{Name: fmt.Sprint("fake-", i), Uplink: []netip.Addr{netip.AddrFrom4([4]byte{172, 16, a, b})},
			Pools: []netip.Prefix{netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 128 + a, b, 0}), 24)}}
		s.nodes, all = append(s.nodes, &fakeNode{NodeSpec: n}), append(all, n)
	}
	objects, err := lab.NodeObjects(all)
	require.NoError(t, err)
	s.Boxes[0].Write(lab.NodesFile, objects)
	s.InForce(1)
	ctx, cancel := context.WithCancel(t.Context())
	s.ctx = ctx
	t.Cleanup(func() { cancel(); s.running.Wait() })
	return s
}

// repeat calls a store until it succeeds, as an agent does.
func (s *simulation) repeat(call func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(s.ctx, patience)
	defer cancel()
	err := call(ctx)
	for ; err != nil && wait.Sleep(ctx, 100*time.Millisecond); err = call(ctx) {
	}
	return err
}

func (s *simulation) publish(n *fakeNode) error {
	return s.repeat(func(ctx context.Context) error { return n.Publish(ctx, n.pods) })
}

// fill publishes all pods, and waits until the first real agent has them in its kernel.
func (s *simulation) fill() {
	pods := testmode.Size(20, 100)
	before, began := s.settled(), time.Now()
	var g errgroup.Group
	g.SetLimit(16)
	for i, n := range s.nodes {
		g.Go(func() error {
			a, ids := n.Pools[0].Addr().Next(), make([]identity.NumericIdentity, setsOfNode)
			for k := range pods {
				app := i/5*setsOfNode + k%setsOfNode
				set := labels.PodLabels(labels.Pod{Cluster: "default", Namespace: "t", Labels: map[string]string{"app": fmt.Sprint("app-", app), "half": []string{"first", "second"}[app%2]}})
				if k < setsOfNode {
					if err := s.repeat(func(ctx context.Context) (err error) { ids[k], err = n.Claim(ctx, set, 0); return err }); err != nil {
						return err
					}
				}
				a = a.Next()
				n.pods = append(n.pods, store.Endpoint{Node: n.Name, Addresses: []netip.Addr{a}, Identity: ids[k%setsOfNode], Set: store.SetName(set),
					Pod: fmt.Sprintf("t/app-%d-7d4b9c6f5-%05x", app, i*pods+k), UID: fmt.Sprintf("%08x-0000-4000-8000-%012x", i, k), Ports: []store.Port{{Name: "http", Proto: "TCP", Port: 8080}}})
			}
			return s.publish(n)
		})
	}
	require.NoError(s, g.Wait())
	addresses := float64(len(s.nodes) * pods)
	require.Eventually(s, func() bool { return s.read().prefixes >= before.prefixes+addresses }, patience, 200*time.Millisecond)
	took := time.Since(began)
	after := s.settled()
	s.Logf("%d nodes published %.0f pods in %.1f s. An agent took %.1f s of CPU for them; RSS %.0f MiB",
		len(s.nodes), addresses, took.Seconds(), after.cpu-before.cpu, after.rss/(1<<20))
	if testmode.Size(false, true) { // else garbage outweighs the addresses
		s.Logf("live heap: %.0f B for each address (aim 600)", (after.heap-before.heap)/addresses)
	}
}

// churn lets the simulated nodes replace pods, and meanwhile times new pods on the second real node.
// It returns the number of changes.
func (s *simulation) churn() float64 {
	ctx, stop := context.WithCancel(s.ctx)
	var changing sync.WaitGroup
	defer func() { stop(); changing.Wait() }()
	var changes atomic.Int64
	before, began := s.read(), time.Now()
	for worker := range 5 {
		changing.Go(func() {
			for i, tick := worker, time.Tick(5*time.Second/changesASecond); ctx.Err() == nil; i += 5 {
				n := s.nodes[i%len(s.nodes)]
				n.pods[0].Addresses = []netip.Addr{n.pods[len(n.pods)-1].Addresses[0].Next()}
				n.pods = append(n.pods[1:], n.pods[0])
				if !assert.NoError(s, s.publish(n)) {
					return
				}
				changes.Add(1)
				<-tick
			}
		})
	}
	times := s.timeNewPods(testmode.Size(5, 200))
	after, seconds, count := s.read(), time.Since(began).Seconds(), float64(changes.Load()+2*int64(len(times)))
	s.Logf("%.0f changes a second: an agent takes %.1f %% of a core; RSS %.0f MiB", count/seconds, 100*(after.cpu-before.cpu)/seconds, after.rss/(1<<20))
	if received := after.received - before.received; s.Record.Etcd == "" {
		s.Logf("a change is %.0f B on the wire to each node", received/count)
	}
	show := func(what string, of func(timing) time.Duration) {
		slices.SortFunc(times, func(a, b timing) int { return cmp.Compare(of(a), of(b)) })
		at := func(percent int) float64 { return of(times[(len(times)-1)*percent/100]).Seconds() * 1000 }
		s.Logf("%s: p50 %.1f ms, p90 %.1f ms, p99 %.1f ms, most %.1f ms, of %d pods", what, at(50), at(90), at(99), at(100), len(times))
	}
	show("from the CNI reply to the first allowed packet on another node (aims 50 and 250)", func(t timing) time.Duration { return t.Packet - t.Reply })
	show("the same from the CNI call", func(t timing) time.Duration { return t.Packet })
	return count
}

// figures are those of the first real agent, in seconds and bytes.
type figures struct{ cpu, rss, heap, prefixes, received float64 }

func (s *simulation) read() (f figures) {
	text := box.Sh(s, s.Boxes[0].Node(), "curl --noproxy '*' -sm60 127.0.0.1:9962/metrics; grep eth0: /proc/thread-self/net/dev")
	for name, to := range map[string]*float64{"process_cpu_seconds_total": &f.cpu, "process_resident_memory_bytes": &f.rss,
		"go_memstats_next_gc_bytes": &f.heap, "weir_ipcache_prefixes": &f.prefixes, "eth0:": &f.received} {
		found := regexp.MustCompile(`(?m)^ *` + name + ` *(\S+)`).FindStringSubmatch(text)
		require.NotNil(s, found, name)
		*to, _ = strconv.ParseFloat(found[1], 64) // 0 would show
	}
	f.heap /= 2 // the next collection is due at twice the heap that the last one found in use
	return f
}

// settled is like read. In the long form it waits until the agent has collected its garbage.
func (s *simulation) settled() figures {
	time.Sleep(testmode.Size(0, 25*time.Second))
	return s.read()
}
