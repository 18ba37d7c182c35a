package history

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func podOf(workload string, labels ...string) *End {
	return &End{Labels: append(labels, "k8s:io.kubernetes.pod.namespace=shop"), Workload: workload}
}

// runOf is the only connection of a Job that ran some minutes after the first.
func runOf(minutes int, job string, labels ...string) Row {
	r := row(podOf("Job/"+job, append(labels, "k8s:job-name="+job)...), pod("db"), 5432)
	r.First = noon.AddDate(0, 0, -20).Add(time.Duration(minutes) * time.Minute)
	r.Last = r.First
	return r
}

// lastingRows has a daily Deployment with enough ports to be widened, a monthly CronJob, and a Deployment that is new.
func lastingRows() (rows []Row) {
	for port := range 10 {
		daily := row(pod("web"), pod("db"), 1+port)
		daily.First = noon.AddDate(0, 0, -34)
		rows = append(rows, daily)
	}
	monthly := on(-30, row(podOf("CronJob/report", "k8s:app=report"), pod("db"), 5432))
	return append(rows, monthly, row(pod("new"), pod("db"), 5432))
}

func TestLastingWorkloadsOutliveOneOffOnesInAFullTable(t *testing.T) {
	for name, c := range map[string]struct {
		run   func(i int) Row
		loses bool
	}{
		"runs with equal labels": {func(i int) Row { return runOf(i, fmt.Sprint("worker-", i), "k8s:app=worker") }, false},
		"runs with own labels":   {func(i int) Row { return runOf(i, fmt.Sprint("task-", i), fmt.Sprint("k8s:run=", i)) }, true},
		"runs without labels":    {func(i int) Row { return runOf(i, fmt.Sprint("task-", i)) }, true},
		"unrelated Jobs":         {func(i int) Row { return runOf(i, fmt.Sprint("job", i), "k8s:app=worker") }, true},
		"short Deployments":      {func(i int) Row { return on(1, row(pod(fmt.Sprint("preview-", i)), pod("db"), 5432)) }, true},
	} {
		t.Run(name, func(t *testing.T) {
			table := Table{Limit: 100}
			for i := range 1500 {
				table.see(c.run(i))
				if i == 500 {
					for _, r := range lastingRows() {
						table.see(r)
					}
				}
			}

			rows := table.all()
			require.LessOrEqual(t, len(rows), 100)
			for _, r := range lastingRows() {
				require.Contains(t, rows, &r)
			}
			require.Equal(t, c.loses, table.TakeDropped() > 0)
		})
	}
}

func TestRunsAreMergedOnlyInAFullTableAndKeepTheirEnds(t *testing.T) {
	run := func(i int) Row { return runOf(i*100, fmt.Sprint("worker-", i), "k8s:app=worker") }
	table := Table{Limit: 100}
	for i := range 100 {
		table.see(run(i))
	}
	require.Len(t, table.all(), 100)

	table.see(run(100))
	merged := run(97)
	merged.First, merged.Days = run(0).First, 1<<8-1
	require.ElementsMatch(t, []*Row{new(run(100)), new(run(99)), new(run(98)), &merged}, table.all())
	require.Zero(t, table.TakeDropped())
}

func TestARareConnectionOfARunOutlivesTheUsualOnes(t *testing.T) {
	table := Table{Limit: 100}
	rare := runOf(700, "task-700", "k8s:run=700")
	rare.Port = 6379
	table.see(rare)
	for i := range 1000 {
		table.see(runOf(i, fmt.Sprint("task-", i), fmt.Sprint("k8s:run=", i)))
	}

	require.Contains(t, table.all(), &rare)
	require.Contains(t, table.all(), new(runOf(999, "task-999", "k8s:run=999")))
	require.EqualValues(t, 901, table.TakeDropped())
}

func TestFixedNamesOnOneAddressStayExact(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	for count, widened := range map[int]bool{10: false, 64: false, 200: true} {
		table := Table{Limit: 50_000}
		for range 2000 {
			to := &End{Labels: []string{"reserved:world"}}
			for _, i := range random.Perm(count)[:4] {
				to.Names = append(to.Names, fmt.Sprint("api", i, ".cloud.example"))
			}
			slices.Sort(to.Names)
			table.see(row(pod("web"), to, 443))
		}

		names := map[string]bool{}
		for _, r := range table.all() {
			for _, name := range r.To.Names {
				names[name] = true
			}
		}
		require.LessOrEqual(t, len(table.all()), 64)
		require.Equal(t, widened, names["**.cloud.example"])
		if !widened {
			require.Len(t, names, count)
		}
	}
}

func TestAPodsAsteriskGetsIntoNoPattern(t *testing.T) {
	table := Table{Limit: 50_000}
	for i := range 100 {
		table.see(request(Request{Protocol: "DNS", Name: fmt.Sprint(i, ".*.storage.example")}))
	}

	require.Len(t, table.all(), 1)
	require.Equal(t, "**.storage.example", table.all()[0].Request.Name)
}

func TestAClockThatIsBehindErasesNoRow(t *testing.T) {
	for _, first := range []int{-30, -800} {
		table, monthly := Table{Limit: 100}, on(-2, row(pod("report"), pod("db"), 5432))
		monthly.First = noon.AddDate(0, 0, first)
		table.see(monthly)
		for day := -35; day <= 0; day++ {
			table.see(on(day, row(pod("web"), pod("db"), 5432)))
		}

		for day := -365; day < -362; day++ {
			table.see(on(day, monthly))
			table.Expire(35, noon.AddDate(0, 0, day))
		}
		table.Expire(35, noon)
		require.Contains(t, table.all(), &monthly)
	}
}

func liveHeap() int {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}

// heapWatcher notes the largest live heap while a text is read.
type heapWatcher struct {
	io.Reader
	calls, peak int
}

func (w *heapWatcher) Read(p []byte) (int, error) {
	if w.calls++; w.calls%8 == 0 {
		w.peak = max(w.peak, liveHeap())
	}
	return w.Reader.Read(p)
}

func TestATableKeepsWithinItsBytesWhileItReads(t *testing.T) {
	const runs, limit = 12_000, 2 << 20
	var text bytes.Buffer
	file := &Record{Until: noon}
	for i := range runs {
		file.Add(runOf(i, fmt.Sprint("task-", i), fmt.Sprint("k8s:run=", i, strings.Repeat("x", 300))))
	}
	for _, r := range lastingRows() {
		file.Add(r)
	}
	require.Greater(t, file.Bytes(), 5*limit)
	require.NoError(t, file.Write(&text))
	total := len(file.Rows())

	table := Table{Limit: 50_000, Bytes: limit}
	watcher := &heapWatcher{Reader: bytes.NewReader(text.Bytes())}
	before := liveHeap()
	_, err := table.Read(watcher)
	require.NoError(t, err)
	require.Greater(t, watcher.peak, before)
	require.Less(t, watcher.peak-before, 2*limit)

	rows := table.all()
	require.LessOrEqual(t, bytesOf(rows), limit*11/10)
	require.EqualValues(t, total-len(rows), table.TakeDropped())
	for _, r := range lastingRows() {
		require.Contains(t, rows, &r)
	}
}

func TestATableReadsAFileThatFitsWholeAndADamagedOneNotAtAll(t *testing.T) {
	want, text := sample(t)
	table := Table{Limit: 100, Bytes: 1 << 20}
	got, err := table.Read(strings.NewReader(text))
	require.NoError(t, err)
	require.Equal(t, want.Nodes, got.Nodes)
	require.Equal(t, want.Rows(), table.all())
	require.Zero(t, table.TakeDropped())

	_, err = table.Read(strings.NewReader(text[:len(text)-5]))
	require.Error(t, err)
	require.Empty(t, table.all())
}
