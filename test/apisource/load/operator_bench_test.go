package load

import (
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

// BenchmarkOperator measures the operator with the controllers that the chart runs by default. Run it with -benchtime=1x.
func BenchmarkOperator(b *testing.B) {
	c := startCluster(b)
	box.CreateCRDs(b, c.api, "*")
	for _, pods := range []int{30_000, 150_000} {
		b.Run(fmt.Sprint("pods=", pods), func(b *testing.B) {
			c.grow(b, pods, true)
			c.measureOperator(b)
		})
	}
}

func (c *cluster) measureOperator(b *testing.B) {
	command := box.CommandIn(b.Context(), c.env.Path(), box.Binary(b, "weir-operator"), "--kubeconfig="+c.withoutCompression(b),
		"--own-kinds", "--taints", "--history-days=35", "--leader-elect=false", "--webhook-addr=", "--health-addr=")
	log := filepath.Join(b.TempDir(), "operator.log")
	pid := apiserver.Run(b, command, log).Pid()
	read := func() float64 { return float64(procField(b, pid, "io", "rchar:", 0)) }
	memory := func(field string) float64 { return float64(procField(b, pid, "status", field, 0)) / 1024 }

	// The first lists are over when the operator has read the Pods, and then next to nothing for five seconds.
	const leastPodBytes = 4000
	for before, end := 0.0, time.Now().Add(patience); before < float64(c.pods*leastPodBytes) || read()-before > 100_000; time.Sleep(5 * time.Second) {
		require.True(b, time.Now().Before(end), apiserver.Tail(log))
		before = read()
	}
	awaitIdle(b, pid)
	b.ReportMetric(cpuTime(b, pid).Seconds(), "start-cpu-s")
	b.ReportMetric(read()/1e6, "read-MB")
	b.ReportMetric(memory("VmRSS:"), "idle-rss-MiB")

	const busy = 20 * time.Second
	cpuBefore := cpuTime(b, pid)
	stop := c.keepChanging(b, 20, podChange, podChange, podChange, nodeChange)
	time.Sleep(busy)
	stop()
	b.ReportMetric(1000*(cpuTime(b, pid)-cpuBefore).Seconds()/busy.Seconds(), "busy-millicores")
	b.ReportMetric(memory("VmHWM:"), "peak-rss-MiB")
	require.NotContains(b, apiserver.Tail(log), "msg=deleted")
}
