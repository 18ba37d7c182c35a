package importer_test

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/uuid"

	"github.com/weirnet/weir/pkg/k8s"
	"github.com/weirnet/weir/pkg/k8s/v1alpha1"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/mesh/meshapi"
	"github.com/weirnet/weir/pkg/sharing/store"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/util/wait"
	"github.com/weirnet/weir/test/kube/apiserver"
)

const (
	peerNodes, podsPerNode = 200, 100
	peerPods               = peerNodes * podsPerNode
	peerSets, peerServices = 2000, 1000

	changesPerSecond = 50

	backendsPath = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices"
)

// largePeer has the objects that agents and controllers would write. Pod i is on node i/podsPerNode,
// and is a backend of Service i%peerServices.
type largePeer struct {
	*cluster
	mu   sync.Mutex
	pods [peerPods]v1alpha1.Endpoint

	versions sync.Map // of the WeirEndpointSlices, by name
}

// BenchmarkLargePeer runs the weir-operator of "make build" against a peer of 20,000 simulated pods, of which 50 are
// replaced each second. Every tenth new pod has new labels. A pod's latency begins before its
// first write in the peer, and ends when a watch like an agent's has its copy.
// An iteration is one change; -benchtime 3500x includes a pass of the collector.
func BenchmarkLargePeer(b *testing.B) {
	testutils.Kernel(b, apiserver.Needs()...)
	n := newNetwork(b)
	east, west := n.add("east"), &largePeer{cluster: n.add("west")}
	east.node(1)
	east.enable()
	west.fill()
	east.forward(west.cluster)

	process := apiserver.Run(b, exec.Command("env", "-u", "GOGC", "nsenter", "--net="+east.netns.Path(), "../../../bin/weir-operator",
		"--kubeconfig="+east.api.Admin, "--own-kinds", "--webhook-addr=", "--health-addr="), east.log)
	east.awaitStatus("/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/weir-operator", 200)
	east.awaitStatus(own+"weirpools", 200)
	alone := mebibytes(b, process.Pid(), "VmRSS:")

	begin := time.Now()
	east.addPeer(west.cluster)
	process.Await(b, func() error {
		peer, err := k8s.At[meshapi.WeirPeer](east.admin, meshapi.PeersPath).Get(b.Context(), "west")
		if err == nil && peer.Status.State != meshapi.Connected {
			return fmt.Errorf("the status is %+v", peer.Status)
		}
		return err
	})
	join := time.Since(begin)

	cpu := cpuTime(b, process.Pid())
	latencies, took := west.churn(b, east)
	b.ReportMetric(100*(cpuTime(b, process.Pid())-cpu).Seconds()/took.Seconds(), "cpu-%")
	b.ReportMetric(float64(len(latencies))/took.Seconds(), "changes/s")
	b.ReportMetric(latencies[len(latencies)/2].Seconds()*1000, "p50-ms")
	b.ReportMetric(latencies[len(latencies)*99/100].Seconds()*1000, "p99-ms")
	b.ReportMetric(join.Seconds(), "join-s")
	b.ReportMetric(alone, "alone-rss-MiB")
	b.ReportMetric(mebibytes(b, process.Pid(), "VmHWM:"), "peak-rss-MiB")
	b.ReportMetric(0, "ns/op")

	east.awaitPeer(west.cluster, func(t *assert.CollectT, s meshapi.PeerStatus) {
		assert.Equal(t, peerPods, s.Pods)
		assert.Zero(t, s.RefusedCount)
	})
}

// forward makes the URL of a peer valid in the namespace of a cluster.
func (c *cluster) forward(peer *cluster) {
	var listener net.Listener
	var err error
	c.netns.Do(c, func() { listener, err = net.Listen("tcp", strings.TrimPrefix(peer.url(), "https://")) })
	require.NoError(c, err)

	var group sync.WaitGroup
	c.Cleanup(func() {
		_ = listener.Close() // the operator has ended, and with it all connections
		group.Wait()
	})
	pipe := func(to, from net.Conn) {
		_, _ = io.Copy(to, from) // either end may close
		_ = to.Close()
	}
	group.Go(func() {
		for in, err := listener.Accept(); err == nil; in, err = listener.Accept() {
			out, err := peer.api.Dial(context.Background(), "tcp", "127.0.0.1:6443")
			if err != nil {
				_ = in.Close() // the operator tries again
				continue
			}
			group.Go(func() { pipe(in, out) })
			group.Go(func() { pipe(out, in) })
		}
	})
}

func benchLabels(i int) labels.LabelArray {
	app := fmt.Sprint("application-", i)
	return labels.PodLabels(labels.Pod{
		Namespace: fmt.Sprint("team-", i%100), ServiceAccount: app, Cluster: "default",
		Labels:          map[string]string{"app.kubernetes.io/name": app, "app.kubernetes.io/instance": app, "app.kubernetes.io/part-of": "shop"},
		NamespaceLabels: map[string]string{"pod-security.kubernetes.io/enforce": "restricted"},
	})
}

func (p *largePeer) newPod(i, set int) v1alpha1.Endpoint {
	uid := string(uuid.NewUUID())
	return v1alpha1.Endpoint{
		Addresses: []string{fmt.Sprintf("10.2.%d.%d", i/podsPerNode, 2+i%podsPerNode)},
		Identity:  uint32(256 + set),
		Set:       store.SetName(benchLabels(set)),
		Pod:       fmt.Sprintf("team-%d/application-%d-%s", set%100, set, uid[:16]),
		UID:       uid,
		Ports:     []v1alpha1.Port{{Name: "http", Proto: "TCP", Port: 8080}},
	}
}

func (p *largePeer) createSet(set int) error {
	l := benchLabels(set)
	_, err := p.admin.Own().Identities.Create(p.Context(), v1alpha1.WeirIdentity{
		ObjectMeta: metav1.ObjectMeta{Name: "i-" + store.SetName(l)},
		Spec:       v1alpha1.IdentitySpec{Number: uint32(256 + set), Labels: l.Strings()},
	})
	return err
}

// sliceOf returns the WeirEndpointSlice that has a pod.
func (p *largePeer) sliceOf(i int) v1alpha1.WeirEndpointSlice {
	p.mu.Lock()
	defer p.mu.Unlock()
	node, number := i/podsPerNode, i%podsPerNode/v1alpha1.SliceSize
	first := node*podsPerNode + number*v1alpha1.SliceSize
	pods := slices.Clone(p.pods[first:min(first+v1alpha1.SliceSize, (node+1)*podsPerNode)])
	return v1alpha1.WeirEndpointSlice{
		ObjectMeta: metav1.ObjectMeta{Name: fmt.Sprintf("n%d-%d", node, number)},
		Spec:       v1alpha1.SliceSpec{Node: fmt.Sprint("n", node), Endpoints: pods},
	}
}

func (p *largePeer) backendsOf(service int) discoveryv1.EndpointSlice {
	p.mu.Lock()
	defer p.mu.Unlock()
	name := fmt.Sprint("service-", service)
	s := discoveryv1.EndpointSlice{
		ObjectMeta:  metav1.ObjectMeta{Name: name, Labels: map[string]string{discoveryv1.LabelServiceName: name}},
		AddressType: discoveryv1.AddressTypeIPv4,
		Ports:       []discoveryv1.EndpointPort{{Port: new(int32(8080))}},
	}
	for i := service; i < peerPods; i += peerServices {
		namespace, pod, _ := strings.Cut(p.pods[i].Pod, "/")
		s.Endpoints = append(s.Endpoints, discoveryv1.Endpoint{
			Addresses:  p.pods[i].Addresses,
			Conditions: discoveryv1.EndpointConditions{Ready: new(true), Serving: new(true), Terminating: new(false)},
			NodeName:   new(fmt.Sprint("n", i/podsPerNode)),
			TargetRef:  &corev1.ObjectReference{Kind: "Pod", Namespace: namespace, Name: pod, UID: types.UID(p.pods[i].UID)},
		})
	}
	return s
}

func (p *largePeer) fill() {
	for i := range p.pods {
		p.pods[i] = p.newPod(i, i%peerSets)
	}
	for i := range peerNodes {
		p.nodeAt(fmt.Sprint("n", i), fmt.Sprint("198.19.2.", i+1), fmt.Sprintf("10.2.%d.0/24", i))
	}

	var g errgroup.Group
	g.SetLimit(8)
	for set := range peerSets {
		g.Go(func() error { return p.createSet(set) })
	}
	for i := range peerPods {
		if i%podsPerNode%v1alpha1.SliceSize == 0 {
			g.Go(func() error {
				slice, err := p.admin.Own().Slices.Create(p.Context(), p.sliceOf(i))
				p.versions.Store(slice.Name, slice.ResourceVersion)
				return err
			})
		}
	}
	for i := range peerServices {
		g.Go(func() error {
			backends := p.backendsOf(i)
			service := corev1.Service{ObjectMeta: metav1.ObjectMeta{Name: backends.Name}, Spec: corev1.ServiceSpec{Ports: []corev1.ServicePort{{Port: 80}}}}
			_, err := k8s.At[corev1.Service](p.admin, "/api/v1/namespaces/default/services").Create(p.Context(), service)
			if err == nil {
				_, err = k8s.At[discoveryv1.EndpointSlice](p.admin, backendsPath).Create(p.Context(), backends)
			}
			return err
		})
	}
	require.NoError(p, g.Wait())
}

// churn returns the sorted latencies of the new pods, and the time of all changes.
func (p *largePeer) churn(b *testing.B, importing *cluster) (latencies []time.Duration, took time.Duration) {
	var begun sync.Map // by UID
	var mu sync.Mutex  // guards latencies
	see := func(s v1alpha1.WeirEndpointSlice, _ bool) {
		for _, e := range s.Spec.Endpoints {
			if at, ok := begun.LoadAndDelete(e.UID); ok {
				mu.Lock()
				latencies = append(latencies, time.Since(at.(time.Time)))
				mu.Unlock()
			}
		}
	}
	ctx, cancel := context.WithCancel(p.Context())
	var watcher sync.WaitGroup
	defer watcher.Wait()
	defer cancel()
	listed := make(chan struct{})
	ready := sync.OnceFunc(func() { close(listed) })
	watcher.Go(func() {
		importing.admin.Own().Slices.Follow(ctx, func(all []v1alpha1.WeirEndpointSlice) {
			for _, s := range all {
				see(s, false)
			}
			ready()
		}, see, func(error) {})
	})
	<-listed

	g, writing := errgroup.WithContext(ctx)
	g.SetLimit(8)                   // a slow machine makes fewer changes, which the result shows
	var nodes [peerNodes]sync.Mutex // an agent makes one write at a time
	order := rand.New(rand.NewPCG(1, 1)).Perm(peerPods)
	begin := time.Now()
	for count := 0; b.Loop(); count++ {
		if !wait.Sleep(writing, time.Until(begin.Add(time.Duration(count)*time.Second/changesPerSecond))) {
			require.NoError(b, g.Wait())
		}
		i := order[count%peerPods]
		set := i % peerSets
		if count%10 == 0 {
			set = peerSets + count
		}
		g.Go(func() error {
			pod := p.newPod(i, set)
			begun.Store(pod.UID, time.Now())
			nodes[i/podsPerNode].Lock()
			defer nodes[i/podsPerNode].Unlock()
			return p.replace(i, pod, set)
		})
	}
	require.NoError(p, g.Wait())
	took = time.Since(begin)

	p.await(func(t *assert.CollectT) {
		mu.Lock()
		defer mu.Unlock()
		assert.Equal(t, b.N, len(latencies))
	})
	slices.Sort(latencies)
	return latencies, took
}

func (p *largePeer) replace(i int, pod v1alpha1.Endpoint, set int) error {
	if set >= peerSets {
		if err := p.createSet(set); err != nil {
			return err
		}
	}
	p.mu.Lock()
	p.pods[i] = pod
	p.mu.Unlock()

	slice := p.sliceOf(i)
	version, _ := p.versions.Load(slice.Name)
	slice.APIVersion, slice.Kind = meshapi.APIVersion, "WeirEndpointSlice"
	slice.ResourceVersion = version.(string)
	slice, err := p.admin.Own().Slices.Update(p.Context(), slice)
	if err == nil {
		p.versions.Store(slice.Name, slice.ResourceVersion)
		_, err = k8s.At[discoveryv1.EndpointSlice](p.admin, backendsPath).Update(p.Context(), p.backendsOf(i%peerServices))
	}
	return err
}

// procFields returns the fields after a text in a file of a process.
func procFields(b *testing.B, pid int, file, after string) []string {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", pid, file))
	require.NoError(b, err)
	_, rest, _ := strings.Cut(string(text), after)
	return strings.Fields(rest)
}

func mebibytes(b *testing.B, pid int, field string) (size float64) {
	_, err := fmt.Sscan(procFields(b, pid, "status", field)[0], &size)
	require.NoError(b, err)
	return size / 1024
}

func cpuTime(b *testing.B, pid int) time.Duration {
	var user, system time.Duration // in hundredths of a second
	_, err := fmt.Sscan(strings.Join(procFields(b, pid, "stat", ") ")[11:13], " "), &user, &system)
	require.NoError(b, err)
	return (user + system) * 10 * time.Millisecond
}
