//go:build kube

package kube

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

const edgeRouter = `router id 192.0.2.1;
protocol device {}
protocol kernel { merge paths; ipv4 { export all; }; }
protocol kernel { merge paths; ipv6 { export all; }; }
template bgp node { local as 64512; passive; ipv4 { import all; export none; }; ipv6 { import all; export none; }; }
protocol bgp from node { neighbor 192.0.2.2 as 64513; }
protocol bgp from node { neighbor 192.0.2.3 as 64513; }
`

func TestEdgeWithoutKubeProxy(t *testing.T) { checkEdge(t, false) }
func TestEdgeBesideKubeProxy(t *testing.T)  { checkEdge(t, true) }

// checkEdge follows docs/load-balancers.md on two kubelets, with BIRD as the router.
func checkEdge(t *testing.T, kubeProxy bool) {
	c := startCluster(t, "ipv4,ipv6", kubeProxy, extras{})
	c.addNode()
	bird := filepath.Join(t.TempDir(), "bird")
	require.NoError(t, os.WriteFile(bird, []byte(edgeRouter), 0o600))
	box.Daemon(t, c.outside.Path(), filepath.Join(c.reports, "bird.log"), apiserver.Program("bird"), "-d", "-c", bird, "-s", bird+".ctl")
	c.must(`helm install weir install/chart -n kube-system --set "kubeProxy=$KUBE_PROXY,apiServer.host=$API_SERVER,serviceCIDRs={$SERVICE_CIDRS}" \
		--set 'loadBalancer.enabled=true,loadBalancer.probeInterval=2s,loadBalancer.bgpSecrets={unused},agent.settings.ingress-pods={default/app=web}'
		kubectl -n kube-system rollout status daemonset/weir; kubectl -n kube-system rollout status daemonset/weir-speaker`)
	c.applyEdgeObjects()

	const ask = `nsenter --net=$OUTSIDE curl -gs -m10 -w '%{http_code}\n' -o /dev/null`
	const urls = " http://{192.0.2.80,[2001:db8::80],198.51.100.80,[2001:db8:80::1]}"
	c.eventually(`[ "$(nsenter --net=$OUTSIDE ip route show table all proto bird | grep -c nexthop)" = 4 ]`)
	c.eventually("for url in" + urls + "; do " + ask + " $url; done")
	c.eventually(weir + "service get default/l2 | grep '^announced: 192.0.2.80 by L2 from node'")
	t.Log(c.must("kubectl get services,ciliumloadbalancerippools; " + weir + "service get default/bgp"))
	out := c.must(`cd "$REPORTS"; touch rolling; trap 'rm -f rolling' EXIT
		for url in` + urls + `; do while [ -e rolling ]; do ` + ask + ` $url || true; sleep 0.2; done >>answers & done
		for verb in restart status; do kubectl -n kube-system rollout $verb daemonset/weir deployment/weir-operator; done >/dev/null
		rm rolling; wait; sort answers | uniq -c`)
	t.Log("requests by their status:", out)
	require.Regexp(t, `^ *\d{2,} 200\n$`, out)

	c.Apply("{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: gateway}, spec: {endpointSelector: {}, ingress: [{fromEntities: [ingress]}]}}")
	require.NotContains(t, c.must("bin/weir policy lint --live"), "ingress-pods", "it takes the installed setting")
	c.must("kubectl delete pod web --now")
	c.uninstall()
}

func (c *cluster) applyEdgeObjects() {
	text, err := os.ReadFile(tree + "/docs/load-balancers.md")
	require.NoError(c.t, err)
	toCluster := strings.NewReplacer("198.51.100.254", "192.0.2.1", "198.51.100.", "192.0.2.", "192.0.2.", "198.51.100.", "2001:db8:5::", "2001:db8::")
	c.eventually("kubectl get ciliumbgpadvertisements")
	for _, block := range regexp.MustCompile("(?s)```yaml test=TestSpeaker\n(.*?)```").FindAllStringSubmatch(string(text), -1) {
		c.Apply(toCluster.Replace(block[1]))
	}
	c.Apply(fmt.Sprintf(`{apiVersion: v1, kind: Pod, metadata: {name: web, labels: {app: web}},
  spec: {containers: [{name: c, image: %q, command: [/agnhost, porter], env: [{name: SERVE_PORT_80, value: hello}]}]}}`, agnhost))
	for _, way := range []string{"l2", "bgp"} {
		c.Apply(fmt.Sprintf(`{apiVersion: v1, kind: Service, metadata: {name: %s, labels: {announce: %[1]s}},
  spec: {type: LoadBalancer, ipFamilyPolicy: RequireDualStack, selector: {app: web}, ports: [{port: 80}]}}`, way))
	}
}
