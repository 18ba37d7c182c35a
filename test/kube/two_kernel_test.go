//go:build kube

package kube

import (
	"cmp"
	"fmt"
	"net"
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The installation has no values, on a network that carries nothing but the nodes' own packets.
func TestTheManifestOnTwoSubnets(t *testing.T) {
	c := startCluster(t, "ipv4,ipv6", true, ordinaryNetwork(extras{}))
	c.addNode()
	c.follow("With kube-proxy")
	c.eventually("bin/weir status --all-nodes")
	c.requireRouting("vxlan")
	c.requireConnectivity()
	c.checkWayOut()
	c.rollBehindANodePort()
	c.runSpecs()
	t.Log(c.must("bin/weir status --all-nodes"))

	c.uninstall()
	assert.NotContains(t, c.must("iptables -S; ip6tables -S"), "weir")
}

// checkWayOut lets a pod of each node reach the router.
func (c *cluster) checkWayOut() {
	for _, n := range c.nodes {
		c.must(fmt.Sprintf(`kubectl run on-%[1]s --image=%[2]s --overrides='{"spec": {"nodeName": "%[1]s", "terminationGracePeriodSeconds": 1}}'
			%[3]s on-%[1]s`, n.name, agnhost, awaitPods))
		for _, family := range c.families {
			c.must(fmt.Sprintf("kubectl exec on-%s -- ping -c1 -W10 %s1", n.name, networks[family].prefix))
		}
		c.must("kubectl delete --wait=false pod on-" + n.name)
	}
}

func TestTwoKubelets(t *testing.T) {
	routing := cmp.Or(os.Getenv("ROUTING"), "native")
	c := startSeveral(t, 2, routing, extras{firewall: true})
	c.requireRouting(routing)
	c.checkConnectivity()
	c.rollBehindANodePort()
	c.runSpecs()
	c.eventually(`[ "$(` + weir + `node probes | grep -c " ok ")" = 4 ]`)
	t.Log(c.must("bin/weir status --all-nodes"))
	c.uninstall()
}

// startSeveral starts nodes with Weir in place of kube-proxy. An empty routing is the chart's default.
func startSeveral(t *testing.T, nodes int, routing string, more extras) *cluster {
	c := startCluster(t, "ipv4,ipv6", false, more)
	for len(c.nodes) < nodes {
		c.addNode()
	}
	values := "routing=" + cmp.Or(routing, "auto")
	if !more.drops {
		values += ",agent.settings.deny-response=reject"
	}
	c.must(`helm install weir install/chart -n kube-system --set "kubeProxy=false,apiServer.host=$API_SERVER,serviceCIDRs={$SERVICE_CIDRS}" \
		--set ` + values + `
		kubectl -n kube-system rollout status daemonset/weir`)
	c.eventually("bin/weir status --all-nodes")
	return c
}

func (c *cluster) requireConnectivity() {
	require.Equal(c.t, "20 of 20 connections had the right result\n", c.must("PATH= bin/weir check connectivity"))
}

// checkConnectivity runs the check on a healthy cluster, and then with a fault of the network and a policy.
func (c *cluster) checkConnectivity() {
	c.requireConnectivity()
	c.Apply(`{apiVersion: cilium.io/v2, kind: CiliumClusterwideNetworkPolicy, metadata: {name: fault},
  spec: {endpointSelector: {}, enableDefaultDeny: {egress: false}, egressDeny: [{toPorts: [{ports: [{port: "8081", protocol: TCP}]}]}]}}`)
	out := c.must(`nsenter --net=$OUTSIDE nft 'table bridge fault { chain c { type filter hook forward priority 0
			oifname node2 udp dport 8472 drop; oifname node2 tcp dport 8080 drop; }; }'
		! PATH= bin/weir check connectivity`)
	c.must("nsenter --net=$OUTSIDE nft delete table bridge fault; kubectl delete ciliumclusterwidenetworkpolicy fault")
	c.t.Log("\n" + out)
	assert.Regexp(c.t, `node1 +node2 +\S+:8080 +it was allowed on node1, but did not reach`, out)
	assert.Regexp(c.t, `node2 +Service +\S+:8081 +it was dropped on node2: .*fault`, out)
}

// rollBehindANodePort replaces the pods of a Deployment, and meanwhile the agents, while the outside asks both nodes.
func (c *cluster) rollBehindANodePort() {
	c.Apply(fmt.Sprintf(`{apiVersion: apps/v1, kind: Deployment, metadata: {name: rolling}, spec: {replicas: 3, selector: {matchLabels: {app: rolling}},
  template: {metadata: {labels: {app: rolling}}, spec: {containers: [{name: c, image: %q, command: [/agnhost, porter], env: [{name: SERVE_PORT_80, value: hello}],
    readinessProbe: {tcpSocket: {port: 80}, periodSeconds: 1, timeoutSeconds: 10}, lifecycle: {preStop: {sleep: {seconds: 20}}}}]}}}}
---
{apiVersion: v1, kind: Service, metadata: {name: rolling},
  spec: {type: NodePort, ipFamilyPolicy: RequireDualStack, selector: {app: rolling}, ports: [{port: 80, nodePort: 30080}]}}`, agnhost))
	const ask = `nsenter --net=$OUTSIDE curl -gs -m10 -H 'Connection: close' -w '%{http_code}\n' -o /dev/null`
	var urls string
	for _, n := range c.nodes {
		for _, addr := range n.addrs {
			urls += " 'http://" + net.JoinHostPort(addr, "30080") + "'"
		}
	}
	c.must("kubectl rollout status deployment/rolling")
	c.eventually("for url in" + urls + "; do " + ask + " $url; done")
	out := c.must(`cd "$REPORTS"; touch rolling
		for url in` + urls + `; do while [ -e rolling ]; do ` + ask + ` $url || true; sleep 0.05; done >>answers & done
		trap 'rm -f rolling' EXIT
		{
			kubectl rollout restart deployment/rolling; kubectl -n kube-system rollout restart daemonset/weir
			kubectl rollout status deployment/rolling; kubectl -n kube-system rollout status daemonset/weir
			until [ "$(kubectl get pods -l app=rolling -o name | wc -l)" = 3 ]; do sleep 1; done
		} >/dev/null
		rm rolling; wait; sort answers | uniq -c`)
	c.t.Log("requests by their status:", out)
	assert.Regexp(c.t, `^ *\d{2,} 200\n$`, out)
	c.must("kubectl delete deployment,service rolling --wait=false")
}
