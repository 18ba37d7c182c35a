//go:build kube

package kube

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/weirnet/weir/test/kube/apiserver"
)

// The client "free" never has a policy. It asks the same caches as "guarded" at the same time.
func TestTheUsualRulesHoldWhileADNSCacheAndALoadBalancerRoll(t *testing.T) {
	w := firstWay{trial{startNodesOfDay(t, true, ""), t.TempDir()}, t.TempDir()}
	w.must("helm install weir install/chart -n kube-system; kubectl -n kube-system rollout status daemonset/weir --timeout=4m")
	w.startDNSCache()
	defer w.must("kubectl -n kube-system delete daemonset node-local-dns --cascade=foreground") // it removes its device

	const lookup = "lookup,dns,gateway.shop.svc.cluster.local.,50"
	w.startClient("default", "free", lookup)
	w.startClient("shop", "guarded", lookup)
	w.startClient("shop", "payer", "call,pay,pay.example.test.:443,1")
	w.awaitCalls(time.Now(), "free dns", "guarded dns", "payer pay")

	policies := w.must(w.atHome("weir policy suggest --live --output-dir policies >&2; rm -r policies/default policies/shop/gateway*; cat policies/shop/*.yaml"))
	t.Log(policies)
	assert.Contains(t, policies, "k8s-app: kube-dns")
	assert.Contains(t, policies, "matchName: pay.example.test")
	assert.NotRegexp(t, `- host|169\.254|10\.96|not allowed`, policies)

	w.must(w.atHome("kubectl apply -R -f policies"))
	w.Apply(`---
{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: login, namespace: shop},
 spec: {podSelector: {matchLabels: {app: login}}, egress: [{to: [{podSelector: {matchLabels: {app: gateway}}}]}]}}`)
	w.startClient("shop", "login", "load,public,198.51.100.20:80")
	w.awaitCalls(time.Now(), "guarded dns", "payer pay", "login public")

	preview := w.must(w.atHome("weir policy lint --live || true"))
	assert.Regexp(t, `WL307.*DNS cache at 169.254.20.10`, preview)
	assert.NotContains(t, preview, "depends on the plugin")

	begin := time.Now()
	for range 3 {
		w.must(`kubectl -n kube-system rollout restart daemonset/node-local-dns; kubectl -n shop rollout restart deployment/gateway
			kubectl -n kube-system rollout status daemonset/node-local-dns --timeout=2m; kubectl -n shop rollout status deployment/gateway --timeout=2m`)
	}
	w.awaitCalls(time.Now().Add(6*time.Second), "guarded dns", "payer pay", "login public")

	results := map[string]int{}
	w.eachResult(begin, func(line string) { results[strings.Join(strings.Fields(line)[:3], " ")]++ })
	t.Log(results)
	assert.Zero(t, results["login public FAIL"])

	// Each of the six restarts can catch one more query of a client than of the other. No query may fail by policy.
	assert.LessOrEqual(t, results["guarded dns FAIL"], results["free dns FAIL"]+6)
	assert.NotRegexp(t, `"port":(53|80),.*"outcome":"denied"`, w.must(w.atHome("weir flows history --live -o json")))
}

func (w firstWay) startDNSCache() {
	w.must(fmt.Sprintf(`mkdir %q/{res,ctl}; cp test/kube/testdata/{firstway/Corefile,dnscache/*} %[1]q/ctl
		nsenter --net=$OUTSIDE ip address add 192.0.2.101 dev wire`, w.shared))
	w.control("hosts", "192.0.2.101 pay.example.test")
	w.control("rate", "50")

	server := exec.Command("nsenter", "--net="+w.outside.Path(), apiserver.Program("app"), "serve,,:443")
	server.Env = []string{"POD=pay", "RES=" + w.shared + "/res"}
	apiserver.Run(w.t, server, filepath.Join(w.reports, "pay.log"))

	w.Apply(w.must(fmt.Sprintf("sed s,SHARED,%s, test/kube/testdata/dnscache/workloads.yaml", w.shared)))
	w.must(`kubectl -n shop patch service gateway --subresource=status -p 'status: {loadBalancer: {ingress: [{ip: 198.51.100.20}]}}'
		for namespace in kube-system shop; do kubectl -n $namespace rollout status deployment,daemonset --timeout=4m; done`)
}

// startClient runs a task of the program app on each node.
func (w firstWay) startClient(namespace, name, task string) {
	w.Apply(fmt.Sprintf(`---
{apiVersion: apps/v1, kind: DaemonSet, metadata: {namespace: %s, name: %s}, spec: {selector: {matchLabels: {app: %[2]s}}, template: {
  metadata: {labels: {app: %[2]s}},
  spec: {
    containers: [{name: main, image: "localhost/day:1", command: [app, %[3]q], env: [{name: POD, value: %[2]s}, {name: RES, value: /res}],
      volumeMounts: [{name: res, mountPath: /res}, {name: ctl, mountPath: /ctl}]}],
    volumes: [{name: res, hostPath: {path: %[4]s/res}}, {name: ctl, hostPath: {path: %[4]s/ctl}}]}}}}`, namespace, name, task, w.shared))
	w.must(fmt.Sprintf("kubectl -n %s rollout status daemonset/%s --timeout=2m", namespace, name))
}
