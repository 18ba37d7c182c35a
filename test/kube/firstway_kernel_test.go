//go:build kube

package kube

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/test/kube/apiserver"
)

// firstWay is a user who follows the README on the workloads of testdata/firstway, with a policy for each workload, and edits nothing.
type firstWay struct {
	trial
	shared string // with the folders res and ctl of the pods
}

func TestChainedFirstWay(t *testing.T) {
	w := firstWay{trial{startNodesOfDay(t, true, "flannel"), t.TempDir()}, t.TempDir()}
	w.must(fmt.Sprintf("ln -sr install %q", w.home))
	w.startWorkloads()
	begin := time.Now()
	w.readme("helm install", "rollout status")
	installed := time.Now()
	w.control("rate", "300")
	w.awaitCalls(installed, "backup", "report", "web.* load", "api.* pay")
	w.must("kubectl -n kube-system rollout restart daemonset/weir")
	w.readme("rollout status")

	w.t.Log(w.must(w.atHome("weir flows history --live")))
	perWorkload := strings.Replace(w.readmeScript("policy suggest"), "--per-namespace", "--shared", 1)
	suggested := w.must(perWorkload) + w.must(w.atHome("cat policies/*/*.yaml"))
	w.t.Log(suggested)
	assert.Regexp(t, `no selector can last for the CronJob data/backup.* add a label`, suggested)
	assert.NotRegexp(t, `/version|job-name|role:|toCIDR|fromCIDR|ipBlock`, suggested)
	listed, err := w.try(w.readmeScript("check enforcement"))
	w.t.Log(listed)
	assert.ErrorContains(t, err, "exit status 1")
	for _, line := range regexp.MustCompile(`(?m)^\S+ +enforcement +cut .*`).FindAllString(listed, -1) {
		assert.Contains(t, line, "data/backup ")
	}
	w.readme("kubectl apply", "chained.enforceNamespaces", "rollout status", "chained.mode=enforce", "rollout status")

	// A second suggestion from a record that lacks most calls takes no rule away.
	w.t.Log(w.must(w.atHome("weir policy suggest --live --shared --output-dir policies --since 2s")))
	listed, _ = w.try(w.readmeScript("check enforcement")) // its exit code is about the record
	assert.Regexp(t, `no open connection would be cut|NAMESPACE +AT`, listed)
	assert.NotContains(t, listed, "no longer allowed")

	w.changeEverything()
	changed := time.Now()
	w.control("poke", "1")
	w.awaitCalls(changed, "report", "search.* pool", "api.* pay", "controller.* apiserver", "scraper.* webhook", "web.* self", "pg-2 peer1", "visitor port1")
	w.checkStranger()
	calls, failures := 0, map[string][]string{}
	w.eachResult(begin, func(line string) {
		if calls++; strings.Contains(line, " FAIL ") && !strings.HasPrefix(line, "backup-") && !strings.HasPrefix(line, "stranger ") {
			call, problem, _ := strings.Cut(line, " FAIL ")
			failures[call] = append(failures[call], problem)
		}
	})
	for call, problems := range failures {
		t.Errorf("%s failed %d times, first: %s", call, len(problems), problems[0])
	}
	t.Logf("%d calls in %s", calls, time.Since(begin).Round(time.Second))
	w.Apply(`{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "broken"}}`)
	w.readme("helm uninstall", "helm install")
	w.must("kubectl -n kube-system rollout status daemonset/weir --timeout=2m")
	w.Apply(`---
{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: invalid, namespace: broken},
 spec: {endpointSelector: {}, ingress: [{toPorts: [{ports: [{port: "80", protocol: TCP}], rules: {http: [{path: "/(("}]}}]}]}}`)
	listed, err = w.try(w.atHome("weir check enforcement --live -n edge"))
	assert.ErrorContains(t, err, "exit status 2")
	assert.Contains(t, listed, "invalid policy")
	w.readme("helm uninstall")
}

// readmeCommand returns the README's command that has some words, without its comment.
func (w firstWay) readmeCommand(words string) string {
	text, err := os.ReadFile(filepath.Join(tree, "README.md"))
	require.NoError(w.t, err)
	_, block, _ := strings.Cut(string(text), "test=TestTheReadmeFollowsThePageOfChainedMode")
	line := regexp.MustCompile(`(?m)^.*` + words + `.*`).FindString(block)
	require.NotEmpty(w.t, line, words)

	command, _, _ := strings.Cut(line, "#")
	return strings.TrimSpace(command)
}

// readmeScript returns a script that runs that command in the user's folder.
func (w firstWay) readmeScript(words string) string {
	command := w.readmeCommand(words)
	w.t.Log(time.Now().UTC().Format(time.TimeOnly), command)
	return w.atHome(command)
}

func (w firstWay) readme(commands ...string) (out string) {
	for _, words := range commands {
		out += w.must(w.readmeScript(words))
	}
	return out
}

func (w firstWay) control(file, text string) {
	w.must(fmt.Sprintf("cd %q/ctl; echo %q >new; mv new %s", w.shared, text, file))
}

func (w firstWay) settle() {
	w.must("for namespace in kube-system data shop edge ops; do kubectl -n $namespace rollout status deployment,statefulset --timeout=4m; done")
}

func (w firstWay) startWorkloads() {
	w.must(fmt.Sprintf(`mkdir %q/{res,ctl}; cp test/kube/testdata/firstway/Corefile %[1]q/ctl
		for host in 101 102; do nsenter --net=$OUTSIDE ip address add 192.0.2.$host dev wire; done`, w.shared))
	w.control("hosts", "192.0.2.101 pay.example.test")
	visitor := exec.Command("nsenter", "--net="+w.outside.Path(), apiserver.Program("app"), "serve,,:443",
		"call,port1,192.0.2.2:30080", "call,port2,192.0.2.3:30080", "call,hostport,192.0.2.2:8088")
	visitor.Env = []string{"POD=visitor", "RES=" + w.shared + "/res"}
	apiserver.Run(w.t, visitor, filepath.Join(w.reports, "visitor.log"))
	w.Apply(w.must(fmt.Sprintf("sed 's,/srv/trial,%s,g; s,localhost/app:1,localhost/day:1,' test/kube/testdata/firstway/workloads.yaml", w.shared)))
	w.settle()
	w.must("kubectl -n data label --overwrite pod pg-0 role=primary")
	w.awaitCalls(time.Now(), "search.* pool", "api.* pool", "pg-0 peer1", "pg-1 peer0", "gateway.* web", "visitor port2", "visitor hostport", "scraper.* webhook")
	time.Sleep(10 * time.Second) // negative DNS answers expire, and all pools fill
}

// changeEverything releases, moves and scales workloads, and moves the outside host.
func (w firstWay) changeEverything() {
	w.control("hosts", "192.0.2.102 pay.example.test")
	w.must(`patch() { kubectl -n $1 patch deployment $2 -p "spec: {template: {$3}}"; }
		patch shop api 'metadata: {labels: {tags.datadoghq.com/version: 1.1.0, app.kubernetes.io/version: 1.1.0, helm.sh/chart: api-1.1.0}}'
		patch ops controller 'spec: {nodeSelector: {kubernetes.io/hostname: node2}}'
		kubectl -n shop scale deployment web --replicas=2; kubectl -n data scale statefulset pg --replicas=3`)
	w.control("rate", "150") // of each replica
	w.settle()
}

func (w firstWay) eachResult(since time.Time, visit func(line string)) {
	for line := range strings.Lines(w.must(fmt.Sprintf("cat %q/res/*.log", w.shared))) {
		stamp, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
		if at, _ := strconv.ParseInt(stamp, 10, 64); at >= since.UnixMilli() {
			if strings.Contains(rest, " FAIL ") {
				rest += time.UnixMilli(at).UTC().Format(" at " + time.TimeOnly)
			}
			visit(rest)
		}
	}
}

// awaitCalls waits for a success of each pattern of "POD NAME".
func (w firstWay) awaitCalls(since time.Time, patterns ...string) {
	assert.NoError(w.t, poll(3*time.Minute, func() error {
		results := map[string]bool{}
		w.eachResult(since, func(line string) { results[line] = true })
		for _, pattern := range patterns {
			if !slices.ContainsFunc(slices.Collect(maps.Keys(results)), regexp.MustCompile("^"+pattern+".* ok$").MatchString) {
				return fmt.Errorf("no call %q has succeeded", pattern)
			}
		}
		return nil
	}))
}

// checkStranger lets a new pod of the shop try every port of every workload, and the node port.
// That is open to the world, but a pod counts as itself there too.
func (w firstWay) checkStranger() {
	args := []string{"connect,public,192.0.2.3:30080,600"}
	for _, p := range w.pods("fieldSelector=status.phase=Running,spec.hostNetwork=false") {
		for _, arg := range p.Spec.Containers[0].Args {
			if port, ok := strings.CutPrefix(arg, "serve,,"); ok {
				args = append(args, fmt.Sprintf("connect,%s%s,%s%[2]s,600", p.Name, port, p.Status.PodIP))
			}
		}
	}
	require.Greater(w.t, len(args), 15)
	w.Apply(fmt.Sprintf(`---
{apiVersion: v1, kind: Pod, metadata: {name: stranger, namespace: shop, labels: {app: stranger}}, spec: {
  containers: [{name: main, image: "localhost/day:1", command: [app, "%s"], env: [{name: POD, value: stranger}, {name: RES, value: /res}],
  volumeMounts: [{name: res, mountPath: /res}]}], volumes: [{name: res, hostPath: {path: %s/res}}]}}`, strings.Join(args, `", "`), w.shared))
	w.eventually(fmt.Sprintf(`[ "$(wc -l <%q/res/stranger.log)" = %d ]`, w.shared, len(args)))
	assert.Empty(w.t, w.must(fmt.Sprintf(`awk '$4 == "ok" { print $3 }' %q/res/stranger.log`, w.shared)))
	w.must(fmt.Sprintf(`awk '$3 == "public" && $4 == "FAIL" { found = 1 } END { exit !found }' %q/res/stranger.log`, w.shared))
}
