//go:build kube

package kube

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"

	"github.com/weirnet/weir/test/kube/apiserver"
	"github.com/weirnet/weir/test/kube/secondengine"
)

const emergencySwitch = "install/allow-all.yaml"

// month is a user who isolates the namespaces of a cluster by the README, and then meets the ordinary events of a month.
// The workloads call each other all the time, and no call may fail without an allowance.
type month struct {
	besideKubeRouter

	wantedSince time.Time
	allowances  []*allowance
	reported    map[secondengine.Call]bool

	transcript      *os.File // the user's commands with their output
	commands, words int      // of the present step
	weirOutput      string   // all that the commands of weir have printed
}

func TestChainedMonthWithIsolatedNamespaces(t *testing.T) {
	m := &month{besideKubeRouter: startBesideKubeRouter(t), reported: map[secondengine.Call]bool{}}
	var err error
	m.transcript, err = os.Create(filepath.Join(m.reports, "transcript.txt"))
	require.NoError(t, err)
	defer func() { assert.NoError(t, m.transcript.Close()) }()
	defer m.reportWeirOutput()

	m.startWorkloads()
	for _, step := range []struct {
		name string
		run  func()
	}{
		{"audit", m.audit},
		{"isolate the namespaces", m.isolate},
		{"use what the record lacks", m.makeRareCalls},
		{"replace the Ray worker", m.replaceRayWorker},
		{"run new task pods", func() { m.complete(airflowTask("billing", "export", "q8v3"), airflowTask("churn", "score", "h5j7")) }},
		{"change the labels of reviews", m.relabelReviews},
		{"run a Job without labels", func() { m.complete(bareJob) }},
		{"start a preview", m.startPreview},
		{"install the wiki", m.installWiki},
		{"replace a node", m.replaceNode},
		{"keep an intruder out", m.keepIntruderOut},
		{"call node ports from outside", m.callNodePorts},
		{"isolate the wiki", m.isolateWiki},
		{"tighten the database under load", m.tightenDatabase},
		{"trust the platform", m.trustPlatform},
		{"use the emergency switch while a node is dead", m.useEmergencySwitch},
	} {
		m.note("# %s\n", step.name)
		m.commands, m.words = 0, 0
		step.run()

		answered := m.checkCalls(step.name)
		t.Logf("%s %s: %d commands, %d words of output; %d calls answered so far",
			time.Now().UTC().Format(time.TimeOnly), step.name, m.commands, m.words, answered)
	}

	time.Sleep(callPatience)
	m.checkCalls("the end")
}

// reportWeirOutput logs how much the user had to read, and keeps the text.
func (m *month) reportWeirOutput() {
	m.t.Logf("weir printed %d words", len(strings.Fields(m.weirOutput)))
	assert.NoError(m.t, os.WriteFile(filepath.Join(m.reports, "weir-output.txt"), []byte(m.weirOutput), 0o644))
}

func (m *month) note(format string, args ...any) {
	_, err := fmt.Fprintf(m.transcript, format, args...)
	require.NoError(m.t, err)
}

// user runs a command that the user types, which must succeed, and counts it.
func (m *month) user(command string) string {
	m.t.Helper()
	out, err := m.userTries(command)
	assert.NoError(m.t, err, "%s\n%s", command, out)
	return out
}

func (m *month) userTries(command string) (string, error) {
	out, err := m.try(m.atHome(command))
	words := len(strings.Fields(out))
	m.commands++
	m.words += words
	if strings.HasPrefix(command, "weir ") {
		m.weirOutput += out
	}

	m.note("$ %s\n%s(%d words, error: %v)\n\n", command, out, words, err)
	return out, err
}

// followReadme runs the README's commands that have the given words.
func (m *month) followReadme(commands ...string) {
	m.t.Helper()
	for _, words := range commands {
		m.user(m.readmeCommand(words))
	}
}

// checkAndApply applies the files once they pass the check. If that fails for calls that are only configured, as those
// of an idle workload are, it first runs the commands that the check gives.
func (m *month) checkAndApply() {
	m.t.Helper()
	if out, err := m.userTries(m.readmeCommand("check enforcement")); err != nil {
		assert.Contains(m.t, out, "configured calls would be denied")
		for _, command := range regexp.MustCompile(`(?m)^weir policy suggest --live --configured .*`).FindAllString(out, -1) {
			m.user(command)
		}
		m.followReadme("check enforcement")
	}
	m.followReadme("kubectl apply")
}

// settle waits until all rollouts are complete, and the former pods are gone.
func (m *month) settle() {
	m.must(`for namespace in $(kubectl get deployments,statefulsets,daemonsets -A --no-headers | awk '{ print $1 }' | sort -u); do
		kubectl -n $namespace rollout status deployment,statefulset,daemonset --timeout=4m; done`)
	m.awaitPods("", "is still terminating", func(p corev1.Pod) bool { return p.DeletionTimestamp != nil })
}

// start returns once the workloads run, and each of their calls has been answered.
func (m *month) start(workloads ...workload) {
	begin := time.Now()
	m.create(workloads...)
	m.awaitAnswers(begin, workloads...)
	m.awaitPods("fieldSelector=status.phase!=Succeeded,status.phase!=Failed", "is not ready", func(p corev1.Pod) bool {
		isReady := len(p.Status.ContainerStatuses) > 0 && p.Status.ContainerStatuses[0].Ready
		return !isReady && p.DeletionTimestamp == nil
	})
}

// complete runs Jobs and task pods to their end. Like Airflow and Helm, it deletes them then.
func (m *month) complete(workloads ...workload) {
	m.start(workloads...)
	for _, w := range workloads {
		namespace, name, _ := strings.Cut(w.name, "/")
		m.must(fmt.Sprintf("kubectl -n %s delete %s %s", namespace, w.kind, name))
	}
}

// runSitemap runs the CronJob once.
func (m *month) runSitemap() {
	name := fmt.Sprint("sitemap-", time.Now().Unix())
	m.must(fmt.Sprintf("kubectl -n shop create job %s --from=cronjob/sitemap", name))
	m.awaitAnswers(m.wantedSince, workload{name: "shop/" + name, tasks: "once,filer"})
}

func (m *month) startWorkloads() {
	visitor := exec.Command("nsenter", "--net="+m.outside.Path(), apiserver.Program("app"), "serve,,:443", "each,ingress,")
	visitor.Env = []string{"POD=outside.visitor", "RES=" + m.shared + "/res"}
	apiserver.Run(m.t, visitor, filepath.Join(m.reports, "visitor.log"))

	m.addNamespaces("ingress", "monitoring", "messaging", "db", "cnpg-system", "storage", "ml", "airflow", "pr-11", "pr-12")
	m.addOwner("Cluster", "db/pg")
	m.addOwner("RayCluster", "ml/ml")
	m.expose(services...)
	m.start(slices.Concat(platform, applications)...)

	m.wantedSince = time.Now()
}

// audit installs Weir, and lets everything run once.
func (m *month) audit() {
	m.followReadme("helm install", "rollout status")
	installed := time.Now()

	m.complete(migration, airflowTask("etl", "extract", "c2f9"), airflowTask("etl", "load", "w6r4"))
	m.runSitemap()
	m.awaitAnswers(installed, slices.Concat(platform, applications)...)

	m.user(`mkfifo ui; { exec ` + m.readmeCommand("weir ui") + `; } >ui & trap "kill $!; rm ui" EXIT
		exec <ui; read -r first page rest; echo "$first $page $rest"; curl -fsS "${page}api/map" | grep -q storefront`)

	// These files let a reader repeat the suggestion without the cluster.
	m.must(`bin/weir flows history --live -o "$REPORTS/history.jsonl.gz"
		kubectl get -A -o yaml >"$REPORTS/cluster.yaml" \
			namespaces,nodes,pods,services,endpointslices,ingresses,deployments,replicasets,statefulsets,daemonsets,jobs,cronjobs`)
}

// isolate writes the policies, groups the previews as the output advises, and enforces.
func (m *month) isolate() {
	suggest := m.readmeCommand("policy suggest")
	out := m.user(suggest)
	assert.Contains(m.t, out, "to outside clients: shop/coupons 8080/TCP\n")

	const group = "--group-namespaces env=preview"
	assert.Contains(m.t, out, group)
	m.user(suggest + " " + group)
	m.note("%s\n", m.must(m.atHome("tail -n +1 $(find policies -type f)")))

	m.checkAndApply()
	m.user(strings.Replace(m.readmeCommand("chained.enforceNamespaces"), "{default}", "{shop}", 1) + " --set metrics.enabled=true")
	m.followReadme("rollout status", "chained.mode=enforce", "rollout status")
	m.awaitAnswers(time.Now(), slices.Concat(platform, applications)...)
}

// makeRareCalls lets the ingress controllers and the API server call pods that they have never called, on both nodes.
func (m *month) makeRareCalls() {
	admin := m.address("shop/admin", 8080)
	for _, controller := range m.runningPods("ingress/") {
		assert.NotEmpty(m.t, m.reached(controller, admin), "the ingress controller of %s should reach the admin page", controller.Spec.NodeName)
	}

	for _, path := range []string{"cnpg-system/services/http:cnpg-webhook:443", "kube-system/services/sealed-secrets:8080"} {
		out, err := m.try("kubectl get --request-timeout=20s --raw /api/v1/namespaces/" + path + "/proxy/")
		assert.NoError(m.t, err, "the API server should reach %s: %s", path, out)
	}
}

func (m *month) replaceRayWorker() {
	m.must("kubectl -n ml delete --wait=false pod -l ray.io/node-type=worker")
	m.start(rayWorker("t3d8s"))
}

// relabelReviews moves the workload to a chart with other labels. The former pod serves until the Service has left it.
func (m *month) relabelReviews() {
	m.must("kubectl -n shop delete deployment reviews --cascade=orphan")
	m.create(reviews(release("reviews")))
	m.must("kubectl -n shop rollout status deployment reviews --timeout=4m")

	m.expose(frontend{name: "shop/reviews", selector: release("reviews"), ports: "80:8080"})
	m.must("kubectl -n shop delete replicaset -l app=reviews --cascade=foreground")
	m.awaitAnswers(time.Now(), reviews(release("reviews")), workload{name: "shop/storefront", tasks: "call,reviews"})
}

func (m *month) startPreview() {
	m.addNamespaces("pr-13")
	m.expose(previewService("pr-13"))
	m.start(preview("pr-13"))
}

// installWiki runs the command of each Event until all calls of the new application are answered.
func (m *month) installWiki() {
	m.addNamespaces("wiki")
	m.expose(wikiServices...)
	m.start(wikiQueue)
	m.eventually(`kubectl -n wiki exec deployment/wiki-queue -- env RES=/dev/shm app once,probe,wiki-queue:4222`)

	begin := time.Now()
	end := m.allowFailures(func(c secondengine.Call) bool {
		return strings.HasPrefix(c.Client, "wiki.") && (c.Server == "db.primary" || c.Server == "filer")
	})
	defer end()
	m.create(wikiClients...)

	done := map[string]bool{}
	assert.NoError(m.t, poll(patience, func() error {
		missing := m.unanswered(begin, patternsOf(wikiClients...))
		if len(missing) == 0 {
			return nil
		}

		m.mendByEvents(done)
		return fmt.Errorf("these calls get no answer: %q", missing)
	}))
	assert.NotEmpty(m.t, done, "the wiki's calls to other namespaces should have been denied")
}

// mendByEvents runs the commands of the wiki's Events that are not done yet, checks the files, and applies them.
func (m *month) mendByEvents(done map[string]bool) {
	events := m.must(`kubectl -n wiki get events --field-selector reason=PolicyDenied -o 'jsonpath={range .items[*]}{.message}{"\n"}{end}'`)
	before := len(done)

	for event := range strings.Lines(events) {
		command := regexp.MustCompile(`weir policy suggest .*`).FindString(event)
		if command == "" || done[command] {
			continue
		}

		done[command] = true
		m.note("Event: %s", event)
		m.user(command)
	}

	if len(done) > before {
		m.checkAndApply()
	}
}

// replaceNode moves the pods of node2 to a new node, so that each Service keeps a backend, and removes node2.
func (m *month) replaceNode() {
	former := m.nodes[1]

	m.addNode()
	m.must("kubectl cordon node2; kubectl wait --for=condition=Ready --timeout=4m node/node3")

	for _, p := range m.runningPods("") {
		if hash := p.Labels["pod-template-hash"]; hash != "" && p.Spec.NodeName == former.name {
			deployment, _, _ := strings.Cut(p.Name, "-"+hash)
			m.must(fmt.Sprintf("kubectl -n %s rollout restart deployment %s", p.Namespace, deployment))
		}
	}
	m.must("kubectl -n storage scale statefulset seaweedfs-filer --replicas=2")
	m.start(postgres(3, "replica"), rayWorker("g7x5m"))
	m.settle()
	m.must("kubectl drain node2 --ignore-daemonsets --force --delete-emptydir-data --timeout=4m")

	// Service discovery drops the pods of the DaemonSets, and no call to them is left, before the machine goes.
	for _, p := range m.pods("fieldSelector=spec.nodeName=node2") {
		m.must(fmt.Sprintf("rm -f %q/res/*/%s.%s", m.shared, p.Namespace, p.Name))
	}
	time.Sleep(callPatience)
	former.stop()
	former.unlink()
	m.must("kubectl delete node node2; kubectl delete pods -A --field-selector spec.nodeName=node2 --force")

	m.settle()
	m.awaitAnswers(time.Now(), m.lastingWorkloads()...)
	m.runSitemap()
	m.makeRareCalls()
}

// lastingWorkloads returns all that run after the change of the node.
func (m *month) lastingWorkloads() []workload {
	replaced := []workload{postgres(2, "replica"), rayWorker("b4n9q")}
	all := slices.Concat(platform, applications, wikiClients, []workload{postgres(3, "replica"), rayWorker("g7x5m"), preview("pr-13")})
	return slices.DeleteFunc(all, func(w workload) bool { return slices.Contains(replaced, w) })
}

func (m *month) keepIntruderOut() {
	m.addNamespaces("intruder")
	m.create(workload{name: "intruder/intruder", kind: "DaemonSet", labels: release("orders"), tasks: "serve,,:8080"}) // it poses as a client
	m.must("kubectl -n intruder rollout status daemonset --timeout=4m")

	m.checkIntruders("wiki") // a new namespace is open, and a call that passed would get a rule
}

// checkIntruders lets a pod on each node try each port of each pod, except in some namespaces. It may reach only kube-system.
func (m *month) checkIntruders(untried ...string) {
	open := m.address("kube-system/sealed-secrets", 8080)
	untried = append(untried, "kube-system", "intruder")

	addresses := []string{open}
	for _, p := range m.runningPods("") {
		if p.Spec.HostNetwork || slices.Contains(untried, p.Namespace) {
			continue
		}
		for _, port := range p.Spec.Containers[0].Ports {
			addresses = append(addresses, fmt.Sprintf("%s:%d", p.Status.PodIP, port.ContainerPort))
		}
	}
	addresses = append(addresses, strings.Fields(m.must(fmt.Sprintf("awk 1 %q/res/ray/*", m.shared)))...)
	require.Greater(m.t, len(addresses), 30)

	for _, intruder := range m.runningPods("intruder/") {
		assert.Equal(m.t, []string{open}, m.reached(intruder, addresses...), "the intruder on %s", intruder.Spec.NodeName)
	}
	m.t.Logf("each intruder has tried %d ports", len(addresses)-1)
}

// callFromOutside calls a node port at node1, where the backend runs, and at a node whose kube-proxy forwards the call.
func (m *month) callFromOutside(port int) (errs []error) {
	for _, n := range []*node{m.nodes[0], m.nodes[2]} {
		_, err := m.try(fmt.Sprintf("POD=probe RES=$REPORTS nsenter --net=$OUTSIDE %s once,probe,%s:%d", apiserver.Program("app"), n.addrs[0], port))
		errs = append(errs, err)
	}
	return errs
}

// callNodePorts shows that the pod of a later Service denies an outside client, whichever node that calls.
func (m *month) callNodePorts() {
	assert.NoError(m.t, errors.Join(m.callFromOutside(30080)...), "a Service that was public before should stay so")

	m.expose(frontend{name: "shop/admin-direct", selector: release("admin"), ports: "80:8080:30081"})
	for _, n := range []*node{m.nodes[0], m.nodes[2]} {
		m.eventually(fmt.Sprintf("nsenter --net=%s iptables -t nat -S | grep 'admin-direct.*DNAT'", n.netns))
	}
	assert.NotContains(m.t, m.callFromOutside(30081), nil, "the rule for nodes should admit no outside client")
}

// isolateWiki repeats the first suggestion. It must close the new namespace, and give the intruders' denied calls no rule.
func (m *month) isolateWiki() {
	output := m.user(m.readmeCommand("policy suggest"))
	assert.Contains(m.t, output, "to outside clients: shop/admin 8080/TCP, shop/coupons 8080/TCP\n")
	m.checkAndApply()
	m.awaitPolicies()

	assert.NoError(m.t, errors.Join(m.callFromOutside(30081)...), "the later Service should be public now")
	m.checkIntruders()
	m.awaitAnswers(time.Now(), wikiClients...)
}

// awaitPolicies waits until both nodes enforce the applied policies.
func (m *month) awaitPolicies() {
	m.eventually(`states=$(kubectl get ciliumnetworkpolicies -A -o 'jsonpath={range .items[*]}{.metadata.generation}` +
		`{range .status.conditions[?(@.type=="Enforced")]} {.observedGeneration} {.status} {.message}{end}{"\n"}{end}')
		! grep -vE '^([0-9]+) \1 True .*$' <<<"$states"`)
}

// unwantedDatabaseCalls pass while the namespace has only one policy. They are not tried then, because they would get rules.
func (m *month) unwantedDatabaseCalls() map[string]probe {
	return map[string]probe{
		"a new pod of the namespace":     {m.runningPods("db/stray")[0], m.address("db/pg-1", 5432)},
		"a pod of an admitted namespace": {m.runningPods("shop/storefront")[0], m.address("db/pg-1", 5432)},
	}
}

func (m *month) tightenDatabase() {
	m.control("rate", "100") // of each of two clients
	defer m.control("rate", "10")

	out := m.user("weir policy suggest --live -n db --replace --output-dir policies")
	assert.Contains(m.t, out, "shop/deployment/invoicer -> db/pg-rw") // it has never run
	m.user("weir policy suggest --live --configured --for shop/deploy/invoicer --to db/pg-rw --into policies")
	m.note("%s\n", m.must(m.atHome("tail -n +1 policies/db/*")))
	m.checkAndApply()
	m.awaitPolicies()

	m.start(workload{name: "db/stray", kind: "Pod", node: 1, labels: "app=stray", tasks: "serve,,:8080"})
	probes := m.unwantedDatabaseCalls()
	probes["the replica, to the primary's metrics"] = probe{m.runningPods("db/pg-3")[0], m.address("db/pg-1", 9187)}
	probes["an admitted namespace, to a new pod"] = probe{m.runningPods("shop/coupons")[0], m.address("db/stray", 8080)}
	assert.Empty(m.t, m.passing(probes))

	m.awaitAnswers(time.Now(), m.lastingWorkloads()...)
	m.runSitemap()
}

// useEmergencySwitch opens the cluster and closes it again, while the node is dead and Kubernetes has not noticed.
func (m *month) useEmergencySwitch() {
	dead := m.nodes[2]
	probes := m.unwantedDatabaseCalls()
	for _, intruder := range m.runningPods("intruder/") {
		if intruder.Spec.NodeName != dead.name {
			probes["the intruder"] = probe{intruder, m.address("messaging/nats", 4222)}
		}
	}

	const listAgents = "kubectl -n kube-system get pods -l app.kubernetes.io/name=weir -o 'jsonpath={.items[*].status.containerStatuses[*].containerID}'"
	agents := m.must(listAgents)

	m.allowFailuresOfNode(dead)
	dead.unlink()
	dead.stop()
	assert.Empty(m.t, m.passing(probes))

	m.user("kubectl apply -f " + emergencySwitch)
	m.awaitPassing(probes, slices.Collect(maps.Keys(probes)))
	status, _ := m.userTries("weir status --live") // its exit code is about the dead node too
	assert.Regexp(m.t, `allow-all: warning: .*kube-router`, status)

	m.user("kubectl delete -f " + emergencySwitch)
	m.awaitPassing(probes, nil)
	status, _ = m.userTries("weir status --live")
	assert.Contains(m.t, status, "node1: ok")
	assert.NotContains(m.t, status, "allow-all")

	m.awaitAnswers(time.Now(), workload{name: "shop/coupons", tasks: "load,db.primary announce,metrics"})
	assert.Equal(m.t, agents, m.must(listAgents), "no agent should have restarted")
}

// awaitPassing waits until just the named probes get an answer.
func (m *month) awaitPassing(probes map[string]probe, want []string) {
	m.t.Helper()
	assert.EventuallyWithT(m.t, func(t *assert.CollectT) {
		assert.ElementsMatch(t, want, m.passing(probes))
	}, time.Minute, time.Second)
}
