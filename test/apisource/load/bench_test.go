package load

import (
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/weirnet/weir/pkg/k8s"
	"github.com/weirnet/weir/pkg/k8s/v1alpha1"
	"github.com/weirnet/weir/pkg/util/wait"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

func milliseconds(d time.Duration) float64 { return d.Seconds() * 1000 }

// BenchmarkChanges measures single changes as a cluster grows. It has fixed counts; run it with -benchtime=1x.
func BenchmarkChanges(b *testing.B) {
	c := startCluster(b)
	release := box.LastRelease(b)
	for _, pods := range []int{500, 5000, 20_000} {
		b.Run(fmt.Sprint("pods=", pods), func(b *testing.B) {
			c.grow(b, pods, false)
			b.Run("weir", func(b *testing.B) { c.startNode(b, "").measureChanges(b, 100, 25*time.Millisecond) })
			if pods == 5000 {
				b.Run(release, func(b *testing.B) {
					c.startNode(b, box.BuildFormer(b, release)).measureChanges(b, 9, 600*time.Millisecond)
				})
				b.Run("kube-proxy", c.measureKubeProxy)
			}
			if pods == 20_000 {
				b.Run("churn", func(b *testing.B) { c.startNode(b, "").measureChurn(b, podChange, 5*time.Minute) })
			}
		})
	}
}

// BenchmarkSizing measures an agent with the store crd, as the chart installs it, up to Kubernetes' limit.
func BenchmarkSizing(b *testing.B) {
	c := startCluster(b)
	box.CreateCRDs(b, c.api, "*")
	c.keepRenewing(b)
	for _, pods := range []int{500, 5000, 20_000, 150_000} {
		b.Run(fmt.Sprint("pods=", pods), func(b *testing.B) {
			c.grow(b, pods, true)
			c.measureSize(b)
		})
	}
}

// BenchmarkRestart times an agent with the store crd from its start until it is ready, beside the last release.
func BenchmarkRestart(b *testing.B) {
	c := startCluster(b)
	box.CreateCRDs(b, c.api, "*")
	c.grow(b, 20_000, true)
	for name, binaries := range map[string]string{"weir": "", "release": box.BuildFormer(b, box.LastRelease(b))} {
		b.Run(name, func(b *testing.B) {
			n := c.startNode(b, binaries, "--identity-store=crd")
			b.ReportMetric(medianOf(3, 0, func() time.Duration {
				require.NoError(b, n.StopAgent())
				began := time.Now()
				require.NoError(b, n.StartAgent())
				n.Eventually("the agent is ready", func() bool { return box.WaitReady(n.Socket()) == nil })
				return time.Since(began)
			}), "restart-ms")
			b.ReportMetric(cpuTime(b, n.Record.AgentPID).Seconds(), "cpu-s")
		})
	}
}

// keepRenewing stands in for the operator, whose renewals let an agent watch only the Pods of its node.
func (c *cluster) keepRenewing(b *testing.B) {
	renewal := 0
	spec := func() string {
		renewal++
		return fmt.Sprintf("spec: {node: '', publisher: {renewal: %d}}", renewal)
	}
	c.must(b, http.MethodPost, ownSlices, fmt.Sprintf("{apiVersion: weir.net/v1alpha1, kind: WeirEndpointSlice, metadata: {name: %s}, %s}", v1alpha1.PublisherSlice, spec()))

	var renewer sync.WaitGroup
	b.Cleanup(renewer.Wait)
	ctx := b.Context()
	renewer.Go(func() {
		for wait.Sleep(ctx, k8s.RenewEvery) {
			assert.NoError(b, c.do(http.MethodPatch, ownSlices+"/"+v1alpha1.PublisherSlice, spec()))
		}
	})
}

// withoutCompression returns a kubeconfig whose answers are not compressed. Made-up objects would shrink far more than real ones.
func (c *cluster) withoutCompression(b *testing.B) string {
	config, err := clientcmd.LoadFromFile(c.api.Admin)
	require.NoError(b, err)
	for _, server := range config.Clusters {
		server.DisableCompression = true
	}

	path := filepath.Join(b.TempDir(), "kubeconfig")
	require.NoError(b, clientcmd.WriteToFile(*config, path))
	return path
}

func (c *cluster) measureSize(b *testing.B) {
	n := c.startNode(b, "", "--identity-store=crd", "--kubeconfig="+c.withoutCompression(b), fmt.Sprint("--backend-entries=", max(131072, 2*c.pods)))
	awaitIdle(b, n.Record.AgentPID)
	b.ReportMetric(cpuTime(b, n.Record.AgentPID).Seconds(), "start-cpu-s")
	b.ReportMetric(float64(n.received.Load())/1e6, "read-MB")
	time.Sleep(25 * time.Second) // the agent returns unused memory
	b.ReportMetric(float64(procField(b, n.Record.AgentPID, "status", "VmRSS:", 0))/1024, "idle-rss-MiB")
	n.measureChurn(b, entryChange, 30*time.Second)
	status, err := n.Agent.Status(b.Context())
	require.NoError(b, err)
	b.Log(status.Components)

	require.NoError(b, n.StopAgent())
	require.NoError(b, n.StartAgent())
	require.Eventually(b, func() bool { return box.WaitReady(n.Socket()) == nil }, patience, time.Second)
	awaitIdle(b, n.Record.AgentPID)
	b.ReportMetric(cpuTime(b, n.Record.AgentPID).Seconds(), "restart-cpu-s")
	b.ReportMetric(float64(procField(b, n.Record.AgentPID, "status", "VmHWM:", 0))/1024, "restart-peak-rss-MiB")
}

// cpuPerChange returns the median CPU time of a process from one change to the next. That leaves
// out the collection of garbage, which measureChurn includes.
func (c *cluster) cpuPerChange(b *testing.B, pid int, ch change, count int, gap time.Duration) float64 {
	return medianOf(count, 0, func() time.Duration {
		before := cpuTime(b, pid)
		require.NoError(b, ch.next(c))
		time.Sleep(gap)
		return cpuTime(b, pid) - before
	})
}

func medianOf(count int, gap time.Duration, measure func() time.Duration) float64 {
	times := make([]time.Duration, count)
	for i := range times {
		time.Sleep(gap)
		times[i] = measure()
	}
	slices.Sort(times)
	return milliseconds(times[count/2])
}

// keepChanging makes changes at a rate until stop is called, which returns their number.
func (c *cluster) keepChanging(b *testing.B, perSecond int, mix ...change) (stop func() int64) {
	var workers sync.WaitGroup
	var count atomic.Int64
	var stopped atomic.Bool
	begun := time.Now()
	for range 4 {
		workers.Go(func() {
			for !stopped.Load() {
				n := count.Add(1)
				time.Sleep(time.Until(begun.Add(time.Duration(n) * time.Second / time.Duration(perSecond))))
				if !assert.NoError(b, mix[n%int64(len(mix))].next(c)) {
					return
				}
			}
		})
	}
	stop = sync.OnceValue(func() int64 {
		stopped.Store(true)
		workers.Wait()
		return count.Load()
	})
	b.Cleanup(func() { stop() })
	return stop
}

// measureChanges leaves a gap between two changes, so that the agent cannot join them.
func (n *node) measureChanges(b *testing.B, count int, gap time.Duration) {
	pid := n.Record.AgentPID
	const idle = 10 * time.Second
	time.Sleep(25 * time.Second) // the agent moves the programs of new pods to TCX, and returns unused memory
	before := cpuTime(b, pid)
	time.Sleep(idle)
	b.ReportMetric(100*float64(cpuTime(b, pid)-before)/float64(idle), "idle-%")
	b.ReportMetric(float64(procField(b, pid, "status", "VmRSS:", 0))/1024, "idle-rss-MiB")
	for _, ch := range []change{podChange, sliceChange, nodeChange, policyChange, joinChange} {
		b.ReportMetric(n.cluster.cpuPerChange(b, pid, ch, count, gap), ch.name+"-cpu-ms")
	}
	gap = max(gap, 200*time.Millisecond)
	b.ReportMetric(medianOf(15, gap, n.changeVerdict), "verdict-ms")
	stop := n.cluster.keepChanging(b, 30, podChange)
	b.ReportMetric(medianOf(15, gap, n.changeVerdict), "busy-verdict-ms")
	stop()
	n.allowAll()
	b.ReportMetric(medianOf(15, gap, n.changeBackend), "backend-ms")
}

// measureKubeProxy uses a node whose agent has attached the pods and has then stopped.
func (c *cluster) measureKubeProxy(b *testing.B) {
	n := c.startNode(b, "", noServices)
	n.allowAll()
	require.NoError(b, n.StopAgent())
	defer func() { require.NoError(b, n.StartAgent()) }() // for the end of the box

	proxy := c.api.KubeProxy(string(n.Node()), "box", apiserver.NFTables) // its mode for large clusters
	apiserver.Run(b, proxy, filepath.Join(b.TempDir(), "kube-proxy.log"))
	n.changeBackend()
	const gap = 1200 * time.Millisecond // it would put off a change that comes within a second of the last
	awaitIdle(b, proxy.Process.Pid)
	b.ReportMetric(c.cpuPerChange(b, proxy.Process.Pid, sliceChange, 15, gap), "slice-cpu-ms")
	b.ReportMetric(medianOf(15, gap, n.changeBackend), "backend-ms")
}

// measureChurn makes 100 changes a second. A backlog would show in the time that one more needs.
func (n *node) measureChurn(b *testing.B, ofPod change, length time.Duration) {
	pid := n.Record.AgentPID
	n.allowAll()
	awaitIdle(b, pid)
	before, begun := cpuTime(b, pid), time.Now()
	stop := n.cluster.keepChanging(b, 100, slices.Concat(slices.Repeat([]change{ofPod, ofPod, sliceChange}, 6), []change{nodeChange, policyChange})...)
	const parts, probes = 5, 15
	for part := range parts {
		b.ReportMetric(medianOf(probes, length/parts/probes, n.changeBackend), fmt.Sprint("backend-ms-part", part+1))
	}
	changes, took := stop(), time.Since(begun)
	b.ReportMetric(float64(changes)/took.Seconds(), "changes/s")
	b.ReportMetric(100*float64(cpuTime(b, pid)-before)/float64(took), "core-%")
	b.ReportMetric(float64(procField(b, pid, "status", "VmRSS:", 0))/1024, "rss-MiB")
	b.ReportMetric(float64(procField(b, pid, "status", "VmHWM:", 0))/1024, "peak-rss-MiB")
}
