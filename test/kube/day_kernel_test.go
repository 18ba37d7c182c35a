//go:build kube

package kube

import (
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"

	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

func TestDayBesideKubeProxy(t *testing.T)  { runDay(t, true) }
func TestDayWithoutKubeProxy(t *testing.T) { runDay(t, false) }

// forms are the values of FORM. The rounds of disturbances are spread over the length; a slow machine takes longer.
var forms = map[string]struct {
	length time.Duration
	rounds int
	values string
}{
	"":      {20 * time.Minute, 3, ""},
	"short": {90 * time.Second, 1, "agent.settings.conntrack-entries=8192,agent.settings.dns-min-ttl=45s"},
}

type step struct {
	name string
	run  func(*day)
}

var disturbances = []step{
	{"rolling updates", script("kubectl rollout restart deployment web1 web2; kubectl -n kube-system rollout restart deployment coredns")},
	{"scale up", script("kubectl scale deployment web1 web2 --replicas=3")},
	{"scale down", script("kubectl scale deployment web1 web2 --replicas=1")},
	{"a postStart hook", func(d *day) { d.must("kubectl delete deployment -l stage=hook"); d.deploy("hook") }},
	{"an upgrade of Weir", (*day).upgrade},
	{"a restart of the API server", func(d *day) { d.Stop(); d.Resume() }},
	{"a reboot of node2", (*day).rebootNode2},
}

func script(text string) func(*day) { return func(d *day) { d.must(text) } }

// day is a cluster of two nodes with the workloads of testdata/day.
type day struct {
	*cluster
	chart, debian   string // folders: Weir's chart, and the packages of PostgreSQL and nginx
	precedesWeir    bool   // the workloads start before Weir is installed
	tableSize, rate int
	excuses         []excuse
	moved           []error // pods that came back with another address
}

func runDay(t *testing.T, kubeProxy bool) {
	form, known := forms[os.Getenv("FORM")]
	require.True(t, known, "FORM must be short or empty")
	d := startDay(t, kubeProxy, form.values)
	d.rate = max(500, int(2.2*float64(d.tableSize)/form.length.Seconds())) // a large machine has large tables
	d.startWorkloads()

	round, finalChecks := disturbances, checks
	if strings.Contains(os.Getenv("VALUES"), "encryption=wireguard") {
		round = append([]step{{"a rotation of the keys", (*day).rotateKeys}}, round...)
		finalChecks = append([]check{{"from a laptop, all paths are encrypted", (*day).checkEncryption}}, finalChecks...)
	}
	defer d.check(finalChecks) // also if a disturbance ends the test
	begin, steps := time.Now(), slices.Repeat(round, form.rounds)
	for i, s := range steps {
		t.Log(time.Now().UTC().Format(time.TimeOnly), s.name)
		s.run(d)
		d.settle()
		time.Sleep(time.Until(begin.Add(form.length * time.Duration(i+1) / time.Duration(len(steps)))))
	}
	t.Logf("%d short connections in %s; the table has %d entries", d.shortConnections(), time.Since(begin).Round(time.Second), d.tableSize)
}

func startNodesOfDay(t *testing.T, kubeProxy bool, network string) *day {
	return startNodesWithRelease(t, kubeProxy, extras{network: network}, os.Getenv("RELEASE"))
}

// startNodesWithRelease packs the images and starts the nodes. The day has the chart of the release; empty: that of the tree.
func startNodesWithRelease(t *testing.T, kubeProxy bool, more extras, release string) *day {
	d, images := &day{chart: "install/chart"}, t.TempDir()
	nginx, err := filepath.EvalSymlinks(apiserver.Program("nginx"))
	require.NoError(t, err, "run make day")
	d.debian = strings.TrimSuffix(nginx, "/usr/sbin/nginx")
	runScript(t, tree, `LD_LIBRARY_PATH=$1/libraries install/image.sh localhost/day:1 "$0/day.tar" "$1"/bin/* "${@:2}"`,
		images, d.debian, apiserver.Program("coredns"), apiserver.Program("traffic"), apiserver.Program("app"), "nft")
	runScript(t, tree, `ln -sr build/weir-image.tar "$0"`, images)
	if release != "" {
		d.chart = packRelease(t, release, images)
	}

	more.reboots = true
	more.stays = true
	more.images = fmt.Sprintf("%q/*.tar", images)
	d.cluster = startCluster(t, "ipv4", kubeProxy, more)
	d.addNode()
	return d
}

// startDay starts the nodes and installs Weir.
func startDay(t *testing.T, kubeProxy bool, values string) *day {
	d := startNodesOfDay(t, kubeProxy, "")
	if !kubeProxy {
		values = "kubeProxy=false,apiServer.host=$API_SERVER," + values
	}
	d.must(fmt.Sprintf(`helm install weir %q -n kube-system --set %q --set "$VALUES"`, d.chart, values))
	d.settle()

	var list struct {
		Maps []struct {
			Name       string
			MaxEntries int
		}
	}
	out := d.must(`cd "$NODE"; curl -fsS --unix-socket run/weir/weir.sock http://localhost/v1/map`)
	require.NoError(t, json.Unmarshal([]byte(out), &list))
	for _, m := range list.Maps {
		if m.Name == "weir_ct4" {
			d.tableSize = m.MaxEntries
		}
	}
	require.NotZero(t, d.tableSize, "the agent has no map weir_ct4: %s", out)
	return d
}

// startWorkloads starts servers and clients on a cluster that has Weir.
func (d *day) startWorkloads() {
	d.deploy("servers")
	d.deploy("idle")
	d.awaitIdleClients("idle")
	d.serveOutside()
	d.must("kubectl wait --for=condition=Enforced --timeout=2m ciliumnetworkpolicy/proxied") // nginx looks its server up only once
	d.deploy("gateway")
	d.deploy("clients")
}

// serveOutside answers HTTP and TLS on the router, which has the addresses of example.test.
func (d *day) serveOutside() {
	for port, start := range map[string]func(*httptest.Server){"80": (*httptest.Server).Start, "443": (*httptest.Server).StartTLS} {
		server := &httptest.Server{Config: &http.Server{
			Handler:  http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "hello") }),
			ErrorLog: log.New(io.Discard, "", 0), // the clients report failures
		}}
		var err error
		d.outside.Do(d.t, func() { server.Listener, err = net.Listen("tcp", "192.0.2.1:"+port) })
		require.NoError(d.t, err)
		start(server)
		d.t.Cleanup(server.Close)
	}
}

// deploy starts the workloads of a stage.
func (d *day) deploy(stage string) {
	d.Apply(d.must(fmt.Sprintf("helm template test/kube/testdata/day --set stage=%s,rate=%d,debian=%q,chained=%t", stage, d.rate, d.debian, d.precedesWeir)))
	d.settle()
}

func (d *day) awaitIdleClients(word string) {
	d.eventually("pods=$(kubectl get pods -l stage=idle -o name); for pod in $pods; do kubectl logs $pod | grep -w " + word + "; done")
}

// settle waits until all rollouts are complete and the former pods of the workloads are gone.
func (d *day) settle() {
	d.must("for namespace in kube-system default; do kubectl -n $namespace rollout status deployment,daemonset --timeout=4m; done")
	d.awaitPods("labelSelector=role", "is still terminating", func(p corev1.Pod) bool { return p.DeletionTimestamp != nil })
}

func (d *day) pods(query string) []corev1.Pod {
	var list corev1.PodList
	code, text := d.Do("GET", "/api/v1/pods?"+query, "")
	require.Equal(d.t, 200, code, text)
	require.NoError(d.t, json.Unmarshal([]byte(text), &list))
	return list.Items
}

// awaitPods waits until no pod of a query is pending.
func (d *day) awaitPods(query, problem string, pending func(corev1.Pod) bool) {
	require.NoError(d.t, poll(patience, func() error {
		for _, p := range d.pods(query) {
			if pending(p) {
				return fmt.Errorf("pod %s %s", p.Name, problem)
			}
		}
		return nil
	}))
}

// poll repeats a check until it passes or the time is over, and returns its last result.
func poll(limit time.Duration, check func() error) error {
	return box.Poll(limit, time.Second, check)
}

// upgrade replaces agents, proxies and operator by the same image under a new tag.
func (d *day) upgrade() {
	tag := fmt.Sprint("v", time.Now().Unix())
	image := d.pods("labelSelector=app.kubernetes.io/name=weir")[0].Spec.Containers[0].Image
	for _, n := range d.nodes {
		d.must(fmt.Sprintf(`ctr -a "$(readlink %q/run)/containerd/containerd.sock" -n k8s.io images tag --local %s localhost/weir:%s`, n.dir, image, tag))
	}
	d.must(fmt.Sprintf("helm upgrade weir %q -n kube-system --reuse-values --set image.tag=%s", d.chart, tag))
}

// rebootNode2 does not drain the node, so its Pod objects keep their addresses while it is down.
func (d *day) rebootNode2() {
	const onNode2 = "fieldSelector=spec.nodeName=node2"
	former, begin := map[string]string{}, time.Now()
	for _, p := range d.pods(onNode2) {
		former[p.Name] = p.Status.PodIP
	}
	defer func() { d.excuses = append(d.excuses, excuse{servedByNode2, period{begin, time.Now()}}) }()
	d.reboot(d.nodes[1])
	d.awaitPods(onNode2, "has not come back", func(p corev1.Pod) bool {
		return slices.ContainsFunc(p.Status.ContainerStatuses, func(s corev1.ContainerStatus) bool {
			return !s.Ready || s.State.Running == nil || s.State.Running.StartedAt.Time.Before(begin)
		})
	})
	time.Sleep(5 * time.Second) // for the EndpointSlices to reach the nodes
	for _, p := range d.pods(onNode2) {
		if p.Status.PodIP != former[p.Name] {
			d.moved = append(d.moved, fmt.Errorf("%s had %s and got %s", p.Name, former[p.Name], p.Status.PodIP))
		}
	}
}
