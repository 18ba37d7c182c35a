package install

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/checks"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

const (
	helmUpgrade  = "helm upgrade weir install/chart -n kube-system --reuse-values "
	helmTemplate = "helm template weir install/chart -n kube-system -f values.yaml "
	awaitAgents  = "kubectl -n kube-system rollout status daemonset/weir"
)

// machines can run an agent. Each has one workload, and this much room beside it.
var machines = map[string]string{
	"just-enough": "pods: 4, cpu: 1200m, memory: 1504Mi",
	"no-slot":     "pods: 2, cpu: 4, memory: 4Gi",
	"no-cpu":      "pods: 9, cpu: 1100m, memory: 4Gi",
	"no-memory":   "pods: 9, cpu: 4, memory: 1200Mi",
}

// Each step builds on the last.
func TestTheChartOnAControlPlane(t *testing.T) {
	box.Binary(t, "weir")
	env := testutils.Kernel(t, apiserver.Needs("helm", "kube-controller-manager", "kube-scheduler")...)
	p := startPlane(t, env.Path())
	p.addNodes(t)
	const values = "{chained: {enabled: true}, agent: {maxUnavailable: 100%}, operator: {nodeSelector: {kubernetes.io/hostname: just-enough}}}"
	require.NoError(t, os.WriteFile(filepath.Join(p.dir, "values.yaml"), []byte(values), 0o600))

	step := func(name string, run func(*testing.T)) {
		if !t.Run(name, run) {
			t.FailNow()
		}
	}
	step("the install evicts pods only from the nodes that the check names", p.installOnFullNodes)
	step("the operator may give its objects an owner", p.setOwners)
	step("an upgrade restores the webhook after an emergency", p.bypassWebhook)
	step("a release of Flux can be changed by hand", p.changeReleaseOfFlux)
	step("helm uninstall cleans the machines", p.uninstallRelease)
	step("a rendering stays installed", p.applyRendering)
	step("so does one that has seen the cluster", p.applyRenderingWithHooks)
	step("the manual uninstalls a rendering", p.uninstallRendering)
}

func (p *plane) addNodes(t *testing.T) {
	add := func(name, labels, room string) {
		p.create(t, "/api/v1/nodes", `{metadata: {name: %s, labels: {kubernetes.io/hostname: %[1]s, %s}},
  status: {allocatable: {%s}, nodeInfo: {kernelVersion: 6.12.0}}}`, name, labels, room)
	}
	for name, room := range machines {
		add(name, "kubernetes.io/os: linux", room)
		p.create(t, "/api/v1/namespaces/default/pods", `{metadata: {name: %s},
  spec: {nodeName: %[1]s, containers: [{name: app, image: app, resources: {requests: {cpu: 1, memory: 1Gi}}}]}}`, name)
	}

	// A pod for one of these would stay pending, and stop each rollout and the uninstall.
	add("fargate", "kubernetes.io/os: linux, eks.amazonaws.com/compute-type: fargate", "pods: 0")
	add("virtual", "kubernetes.io/os: linux, type: virtual-kubelet", "pods: 0")
	add("windows", "kubernetes.io/os: windows", "pods: 0")
}

// fromPage returns the first group of a pattern in a page of the manual.
func fromPage(t *testing.T, page, pattern string) string {
	text, err := os.ReadFile("../docs/" + page)
	require.NoError(t, err)
	match := regexp.MustCompile(pattern).FindSubmatch(text)
	require.NotNil(t, match, "%s lacks %s", page, pattern)
	return string(match[1])
}

func (p *plane) installOnFullNodes(t *testing.T) {
	var report checks.Report
	require.NoError(t, json.Unmarshal([]byte(p.must(t, "weir check cluster -o json")), &report))
	i := slices.IndexFunc(report.Findings, func(f checks.Finding) bool { return f.Code == checks.NoRoom })
	require.NotEqual(t, -1, i, report.Findings)
	assert.ElementsMatch(t, []string{"no-slot", "no-cpu", "no-memory"}, report.Findings[i].Nodes)
	assert.Contains(t, report.Findings[i].Text, fromPage(t, "chained.md", `pod slots, (.*?) free`))

	p.must(t, report.Command+" -f values.yaml --set operator.webhookFailurePolicy=Fail")
	p.must(t, "for part in daemonset/weir daemonset/weir-proxy deployment/weir-operator; do kubectl -n kube-system rollout status $part; done")
	left := p.pods(t, "/api/v1/namespaces/default/pods")
	require.Len(t, left, 1)
	assert.Equal(t, "just-enough", left[0].Name)
}

func (p *plane) setOwners(t *testing.T) {
	pods := p.pods(t, "/api/v1/pods?labelSelector=app.kubernetes.io/name=weir-operator")
	require.Len(t, pods, 1)
	operator := apiserver.Run(t, p.operatorOf(t, pods[0]), filepath.Join(p.dir, "operator.log"))

	paths := []string{"/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/weir-operator"}
	for _, kind := range []string{"weirhistories", "weirclaims", "weirendpointslices", "weiridentities", "weirnodes"} {
		paths = append(paths, "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/"+kind+".weir.net")
	}
	for _, path := range paths {
		operator.Await(t, func() error {
			if _, object := p.Do(http.MethodGet, path, ""); !strings.Contains(object, `"ownerReferences"`) {
				return fmt.Errorf("%s has no owner", path)
			}
			return nil
		})
	}
}

func (p *plane) bypassWebhook(t *testing.T) {
	const write = `echo '{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: p}}' | kubectl create --dry-run=server -f -`
	awaitWrites := func(succeed bool) {
		p.await(t, fmt.Sprint("policies are admitted: ", succeed), func() bool {
			out, err := p.try(t, write)
			return (succeed && err == nil) || (!succeed && strings.Contains(out, "failed calling webhook"))
		})
	}

	awaitWrites(false)
	p.must(t, fromPage(t, "operator.md", "(?s)If the operator cannot start,.*?`(kubectl .*?)`"))
	awaitWrites(true)
	p.must(t, helmUpgrade)
	awaitWrites(false)
}

// Flux writes under a name of its own.
func (p *plane) changeReleaseOfFlux(t *testing.T) {
	p.must(t, "helm get manifest weir -n kube-system | kubectl apply --server-side --force-conflicts --field-manager=helm-controller -f -")
	const change = helmUpgrade + "--set agent.settings.policy-enforcement=never "
	out, err := p.try(t, change)
	require.Error(t, err)
	require.Contains(t, out, `conflict with "helm-controller"`)

	p.must(t, change+fromPage(t, "upgrade.md", "under Helm 4 with `(.*?)`"))
	assert.Contains(t, p.must(t, "kubectl -n kube-system get configmap weir -o yaml"), "policy-enforcement: never")
	p.must(t, awaitAgents)
}

func (p *plane) uninstallRelease(t *testing.T) {
	p.must(t, "helm uninstall weir -n kube-system")
	p.requireUninstalled(t)
}

func (p *plane) requireUninstalled(t *testing.T) {
	assert.ElementsMatch(t, slices.Collect(maps.Keys(machines)), slices.Collect(maps.Keys(p.cleaned)))
	assert.NotContains(t, p.must(t, "kubectl -n kube-system get daemonsets,jobs,configmaps,serviceaccounts,roles,clusterroles -o name"), "weir")
	clear(p.cleaned)
}

func (p *plane) applyRendering(t *testing.T) {
	p.must(t, helmTemplate+"| kubectl apply -f -; "+awaitAgents)
	assert.NotContains(t, p.must(t, "kubectl -n kube-system get jobs,roles,clusterroles -o name"), "weir-uninstall")
}

func (p *plane) applyRenderingWithHooks(t *testing.T) {
	const rendering = helmTemplate + "--dry-run=server --take-ownership "
	assert.NotContains(t, p.must(t, rendering+"--set chained.uninstallHook=never"), "helm.sh/hook")

	p.must(t, rendering+"| kubectl apply -f -")
	p.must(t, "kubectl -n kube-system wait job/weir-uninstall --for=condition=Failed --timeout=4m; "+awaitAgents)
	assert.Empty(t, p.cleaned)
	p.must(t, "kubectl -n kube-system delete job/weir-uninstall configmap/weir-rendered")
}

func (p *plane) uninstallRendering(t *testing.T) {
	p.must(t, fromPage(t, "chained.md", "(?s)```sh test=TestTheChartOnAControlPlane\n(.*?)```"))
	p.requireUninstalled(t)
}
