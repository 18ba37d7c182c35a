package suggest

import (
	"fmt"
	"hash/crc32"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/pkg/history"
)

const day = 24 * time.Hour

var begin = time.Date(2026, 3, 1, 12, 0, 0, 0, time.Local)

func settlingPod(namespace, name string) gen.EventPeer {
	sum := crc32.ChecksumIEEE([]byte(name))
	return gen.EventPeer{
		IP:       fmt.Sprintf("10.1.%d.%d", byte(sum>>8), byte(sum)),
		Pod:      namespace + "/" + name + "-1",
		Workload: "Deployment/" + name,
		Labels: []string{
			"k8s:app=" + name,
			"k8s:io.kubernetes.pod.namespace=" + namespace,
			"k8s:io.cilium.k8s.namespace.labels.kubernetes.io/metadata.name=" + namespace,
			"k8s:io.cilium.k8s.policy.cluster=default",
		},
	}
}

func shop(name string) gen.EventPeer { return settlingPod("shop", name) }

func outside(ip string, names ...string) gen.EventPeer {
	return gen.EventPeer{IP: ip, Labels: []string{"reserved:world-ipv4"}, Names: names}
}

type record struct{ *history.Record }

func watchedFor(span time.Duration) record {
	until := begin.Add(span)
	node := history.Coverage{Node: "n1", Watched: []history.Interval{{From: begin, To: until}}}
	return record{&history.Record{Until: until, Nodes: []history.Coverage{node}}}
}

// call adds a connection that was made on some days.
func (r record) call(from, to gen.EventPeer, port uint16, verdict gen.Verdict, days ...int) {
	to.Port = port
	for direction, subject := range map[gen.Direction]gen.EventPeer{gen.DirectionEgress: from, gen.DirectionIngress: to} {
		for _, d := range days {
			e := gen.Event{Time: begin.AddDate(0, 0, d), Verdict: verdict, Direction: direction, Proto: "TCP", Source: from, Destination: to}
			if row, ok := history.RowOf(&e, func(string) bool { return false }); ok && subject.Pod != "" {
				r.Add(row)
			}
		}
	}
}

func (r record) judge(t *testing.T, namespace string) SettledReport {
	report, err := JudgeSettled(r.Record, traffic.Join(r.Rows()), nil, Options{DNS: true, Namespace: namespace})
	require.NoError(t, err)
	return report
}

func TestWorkloadsAreToldApartByTheirLaterConnections(t *testing.T) {
	r := watchedFor(15 * day)
	r.call(shop("web"), shop("db"), 5432, gen.VerdictAllow, 0, 14)
	r.call(shop("ftp"), outside("192.0.2.1"), 21, gen.VerdictAllow, 0, 14)
	r.call(shop("ftp"), outside("192.0.2.1"), 40123, gen.VerdictAllow, 13)
	r.call(shop("notifier"), outside("192.0.2.2", "a.example.com"), 443, gen.VerdictAllow, 0)
	r.call(shop("notifier"), outside("192.0.2.3", "b.example.org"), 443, gen.VerdictAllow, 12)
	r.call(shop("report"), shop("db"), 5432, gen.VerdictAllow, 3)
	r.call(shop("web"), shop("cache"), 6379, gen.VerdictDeny, 14)
	r.call(shop("cart"), shop("queue"), 5672, gen.VerdictAllow, 0, 14)
	r.call(shop("wishlist"), shop("queue"), 5672, gen.VerdictAllow, 11)

	report := r.judge(t, "")
	require.False(t, report.AllSettled())
	require.Equal(t, []string{
		"3 of 8 workloads are settled: policies from the first 10 days allow all their connections of the last 5 days",
		"still changing: shop/ftp (new ports until 2026-03-14 12:00), shop/notifier (new names until 2026-03-13 12:00), " +
			"shop/queue (new peers until 2026-03-12 12:00)",
		"not judged: shop/report (did not run in the last third), shop/wishlist (ran only in the last third)",
	}, report.Lines())
}

func TestANewConnectionThatThePoliciesAllowIsNoChange(t *testing.T) {
	r := watchedFor(15 * day)
	r.call(shop("web"), outside("192.0.2.2", "a.example.com"), 443, gen.VerdictAllow, 0)
	r.call(shop("web"), outside("192.0.2.3", "a.example.com", "cdn.example.net"), 443, gen.VerdictAllow, 14)
	require.True(t, r.judge(t, "").AllSettled())
}

func TestOnlyTheChosenNamespaceIsReported(t *testing.T) {
	r := watchedFor(15 * day)
	r.call(shop("web"), settlingPod("data", "db"), 5432, gen.VerdictAllow, 0, 14)
	r.call(settlingPod("batch", "report"), settlingPod("data", "db"), 5432, gen.VerdictAllow, 14)
	require.True(t, r.judge(t, "shop").AllSettled())
	require.False(t, r.judge(t, "data").AllSettled())
	require.False(t, r.judge(t, "empty").AllSettled())
}

func TestARecordOfMinutesIsTooShort(t *testing.T) {
	r := watchedFor(20 * time.Minute)
	r.call(shop("web"), shop("db"), 5432, gen.VerdictAllow, 0)

	report := r.judge(t, "")
	require.False(t, report.AllSettled())
	require.Len(t, report.Lines(), 1)
	require.Contains(t, report.Lines()[0], "a record of 20 minutes is too short to tell")
}

func TestOnlyWatchedTimeIsDivided(t *testing.T) {
	r := watchedFor(30 * day)
	r.Nodes[0].Watched = []history.Interval{{From: begin, To: begin.Add(8 * day)}, {From: begin.Add(29 * day), To: r.Until}}
	r.Nodes = append(r.Nodes, history.Coverage{Node: "n2", Watched: []history.Interval{{From: begin.Add(3 * day), To: begin.Add(5 * day)}}})

	covered, split := divide(r.Record)
	require.Equal(t, 6*day, covered, "from the start of n2, and without the pause")
	require.Equal(t, begin.Add(7*day), split)
}

func TestEventsAreDividedByTheirOwnTimes(t *testing.T) {
	r := record{&history.Record{}}
	require.True(t, r.judge(t, "").TooShort)

	r.call(shop("web"), shop("db"), 5432, gen.VerdictAllow, 0, 3)
	require.True(t, r.judge(t, "").AllSettled())
}

// No selector lasts for a CronJob without labels of its own, so the suggestion cuts it although nothing is new.
func TestAnOldConnectionThatThePoliciesCutIsNotSettled(t *testing.T) {
	r := watchedFor(15 * day)
	r.call(shop("web"), shop("db"), 5432, gen.VerdictAllow, 0, 14)
	for _, d := range []int{0, 14} {
		job := fmt.Sprint("backup-", begin.AddDate(0, 0, d).Unix()/60)
		backup := shop("backup")
		backup.Workload = "Job/" + job
		backup.Labels[0] = "k8s:job-name=" + job
		r.call(backup, shop("db"), 5432, gen.VerdictAllow, d)
	}

	report := r.judge(t, "")
	require.False(t, report.AllSettled(), report.Lines())
	require.Contains(t, report.Lines()[1], "still changing: shop/db")
}
