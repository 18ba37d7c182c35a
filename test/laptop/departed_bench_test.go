package laptop

import (
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/history/copies"
	"github.com/weirnet/weir/pkg/k8s"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/kube/apiserver"
)

// BenchmarkHistoryOfAThousandNodes lets all nodes join, idle for a day, and leave. Each runs 30 of 2,000 workloads.
func BenchmarkHistoryOfAThousandNodes(b *testing.B) {
	const count, podsEach, workloads = 1000, 30, 2000
	f := newFleet(b, testutils.Kernel(b, apiserver.Needs("helm")...).Path())
	operator := f.startHistoryOperator(b, f.server.Kubeconfig(accounts+"weir-operator"))
	f.await(b, "kubectl get weirhistories", copies.ArchiveName(copies.Archives-1))
	memory := func(field string) float64 {
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", operator.Pid()))
		require.NoError(b, err)
		return sumOf(field+`:\s+(\d+)`, string(status)) / 1024
	}
	b.ReportMetric(memory("VmHWM"), "start-operator-MiB")

	var writes float64
	report := func(phase string) {
		_, metrics := f.server.Do("GET", "/metrics", "")
		total := sumOf(`(?m)^etcd_requests_total\{.*operation="(?:create|update|delete)".*weirhistories.*\} (\S+)`, metrics)
		b.ReportMetric(total-writes, phase+"-writes")
		writes = total

		_, stored := f.server.Do("GET", copies.Path, "")
		b.ReportMetric(float64(len(stored))/(1<<20), phase+"-stored-MiB")
		b.ReportMetric(memory("VmHWM"), phase+"-operator-MiB")
	}

	random := rand.New(rand.NewPCG(1, 1))
	var nodes []*simulatedNode
	for i := range count {
		own := random.Perm(workloads)[:podsEach]
		for j := range own {
			own[j] += callsEach
		}
		nodes = append(nodes, f.join(b, fmt.Sprint("n", i), own...))
	}
	f.awaitCount(b, func(ofNodes int) bool { return ofNodes == count })
	for _, n := range nodes {
		n.writeCopy(b.Context())
	}
	report("joined")
	rows := f.timeHistory(b, "joined")

	now := time.Now()
	for minute := range 25 * 60 {
		for _, n := range nodes {
			n.writer.Step(b.Context(), now.Add(time.Duration(minute)*time.Minute))
		}
	}
	report("idle-day")

	f.join(b, "last")
	for _, n := range nodes {
		f.leave(b, n.name)
	}
	require.Equal(b, rows, f.timeHistory(b, "left"))
	f.awaitCount(b, func(ofNodes int) bool { return ofNodes <= 32 })
	report("folded")
	require.Equal(b, rows, f.timeHistory(b, "folded"))
	b.ReportMetric(float64(rows), "rows")
}

func (f *fleet) awaitCount(b *testing.B, isEnough func(ofNodes int) bool) {
	objects := k8s.Metadata(f.client(b, "weir-operator", "any"), copies.Path)
	require.Eventually(b, func() bool {
		all, err := objects.List(b.Context())
		return err == nil && isEnough(len(all)-copies.Archives)
	}, 15*time.Minute, 3*time.Second)
}

func (f *fleet) timeHistory(b *testing.B, phase string) (rows int) {
	begin := time.Now()
	f.run(b, 0, showHistory+" -o record.jsonl")
	b.ReportMetric(time.Since(begin).Seconds(), phase+"-history-s")

	file, err := os.Open(f.home + "/record.jsonl")
	require.NoError(b, err)
	defer func() { _ = file.Close() }()
	record, err := history.Read(file)
	require.NoError(b, err)
	return len(record.Rows())
}

func sumOf(pattern, text string) (sum float64) {
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		value, _ := strconv.ParseFloat(match[1], 64)
		sum += value
	}
	return sum
}
