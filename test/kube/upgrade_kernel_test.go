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
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

var rollbackChecks = []check{
	{"idle connections still work", (*day).checkIdle},
	{"no pod of node1 has crashed", (*day).checkRestarts},
	{"no allowed connection breaks", flows("http|session|dns|udp|keep-alive|tls")},
	{"no call to the API server fails, and no watch ends", flows("api|watch")},
	{"nothing denied passes", flows("denied-udp|denied-tcp|serve|denied-http|denied-tls")},
}

func TestUpgradeByHelmOfANativeCluster(t *testing.T) { upgradeByHelm(t, "native") }
func TestUpgradeByHelmOfATunnelCluster(t *testing.T) { upgradeByHelm(t, "vxlan") }

func TestUpgradeByManifestOfANativeCluster(t *testing.T) { upgradeByManifest(t, "native") }
func TestUpgradeByManifestOfATunnelCluster(t *testing.T) { upgradeByManifest(t, "vxlan") }

func TestChainedRollbackAndUpgradeLoseNoProbe(t *testing.T) {
	const values = "chained.enabled=true,chained.mode=enforce"
	u := startLastRelease(t, extras{network: "flannel"}, "")
	u.install(fmt.Sprintf("helm install weir %q -n kube-system --set %s", u.chart, values))
	defer u.check(rollbackChecks) // also if a step ends the test
	u.upgradeAndRollBack(values)
}

func upgradeByHelm(t *testing.T, routing string) {
	u := startLastRelease(t, extras{subnets: routing == "vxlan"}, routing)
	values := map[string]string{"native": "routing=native"}[routing] // a stored value would hide a changed default
	u.install(fmt.Sprintf("helm install weir %q -n kube-system --set %q", u.chart, values))
	defer u.check(rollbackChecks)
	u.upgradeAndRollBack("image.pullPolicy=IfNotPresent") // without any value, Helm would reuse the former ones
	u.addNodeUnderLoad()
}

func upgradeByManifest(t *testing.T, routing string) {
	u := startLastRelease(t, extras{subnets: routing == "vxlan"}, routing)
	u.install(fmt.Sprintf("sed -E 's/^( *routing:) .*/\\1 %s/' %q/../weir.yaml | kubectl apply -f -", routing, u.chart))
	defer u.check(rollbackChecks)
	u.change("kubectl apply -f install/weir.yaml", "install/chart")
	u.addNodeUnderLoad()
}

// upgradeTrial is a cluster that begins with the last release, under the load of the day. No later command names its routing.
type upgradeTrial struct {
	trial
	routing string // empty: another plugin is the network
}

func startLastRelease(t *testing.T, more extras, routing string) upgradeTrial {
	return upgradeTrial{trial{day: startNodesWithRelease(t, true, more, box.LastRelease(t))}, routing}
}

// install runs the command, and starts the load.
func (u upgradeTrial) install(command string) {
	u.must(command)
	u.settle()
	u.rate = 500
	u.startWorkloads()
	u.deploy("api")
	u.deploy("watch")
	if u.routing != "" {
		u.requireRouting(u.routing)
		u.startOutsideClients()
	}
}

// upgradeAndRollBack goes to the tree, back, and up again. The second upgrade meets what the release has made of the tree's files.
func (u upgradeTrial) upgradeAndRollBack(values string) {
	u.change("helm upgrade weir install/chart -n kube-system --set "+values, "install/chart")
	u.deploy("second-watch")
	u.change("helm rollback weir -n kube-system", u.chart)
	u.change("helm upgrade weir install/chart -n kube-system --reuse-values", "install/chart")
}

// change runs a command that leads to the version of a chart.
func (u upgradeTrial) change(command, chart string) {
	u.awaitEachFlow()
	u.t.Log(time.Now().UTC().Format(time.TimeOnly), command)
	u.must(command)
	u.settle()
	u.requireAgentsOf(chart)
	if u.routing != "" {
		u.requireRouting(u.routing)
	}

	u.scaleUpAndDown()
	u.awaitEachFlow()
	assert.NoError(u.t, u.checkWarnings())
}

// addNodeUnderLoad gives the third node clients, and a backend for those of the others.
func (u upgradeTrial) addNodeUnderLoad() {
	u.t.Log(time.Now().UTC().Format(time.TimeOnly), "a new node")
	u.addNode()
	u.deploy("node3")
	u.requireAgentsOf("install/chart")
	u.requireRouting(u.routing)

	u.eventually(`cd "$REPORTS/node3/day"; test -s client3*; test -s stranger3*`)
	u.awaitEachFlow()
	assert.NoError(u.t, u.checkWarnings())
}

const nodePorts = `{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: public},
  spec: {endpointSelector: {matchExpressions: [{key: role, operator: In, values: [web, echo, db]}]}, ingress: [{fromEntities: [world]}]}}
---
{apiVersion: v1, kind: Service, metadata: {name: public-web}, spec: {type: NodePort, selector: {role: web}, ports: [{port: 8000, nodePort: 30080}]}}
---
{apiVersion: v1, kind: Service, metadata: {name: public-db}, spec: {type: NodePort, selector: {role: db}, ports: [{port: 5432, nodePort: 30432}]}}
---
{apiVersion: v1, kind: Service, metadata: {name: public-echo},
  spec: {type: NodePort, selector: {role: echo}, ports: [{port: 7000, nodePort: 30070, protocol: UDP}]}}`

// startOutsideClients lets the router call the node ports of each node: with short connections, datagrams and one long connection.
// The clients know only the ports of the pods, so the router translates these. Nothing there may call a node port itself:
// Linux would give its socket in TIME_WAIT the answers for a translated connection from the same port.
func (u upgradeTrial) startOutsideClients() {
	u.Apply(nodePorts)
	u.must(`kubectl wait --for=condition=Enforced --timeout=2m ciliumnetworkpolicy/public
		nsenter --net=$OUTSIDE nft 'table ip ports { chain c { type nat hook output priority -100
			tcp dport 8000-8049 dnat to :30080; tcp dport 5432 dnat to :30432; udp dport 7000 dnat to :30070; }; }'`)

	args := []string{"--net=" + u.outside.Path(), apiserver.Program("traffic")}
	for _, n := range u.nodes {
		addr := n.addrs[0]
		u.eventually(fmt.Sprintf(`for name in web db echo; do nsenter --net=%s iptables -t nat -S KUBE-NODEPORTS | grep public-$name; done
			nsenter --net=$OUTSIDE curl -fsS -m5 http://%s:8000`, n.netns, addr))
		args = append(args, "http "+addr+" 20", "udp "+addr+" 20", "session "+addr+" 5")
	}

	clients := exec.Command("nsenter", args...)
	clients.Env = []string{"WORKLOAD=outside", "HOSTNAME=outside", "RESULTS=" + filepath.Join(u.reports, "node1/day")}
	apiserver.Run(u.t, clients, filepath.Join(u.reports, "outside.log"))
	u.eventually(`test -s "$REPORTS/node1/day/outside.jsonl"`)
}

// requireAgentsOf checks that each node runs the version of a chart.
func (d *day) requireAgentsOf(chart string) {
	version := strings.TrimSpace(d.must(fmt.Sprintf("sed -n 's/^appVersion: //p' %q/Chart.yaml", chart)))
	agents := d.pods("labelSelector=app.kubernetes.io/name=weir")
	require.Len(d.t, agents, len(d.nodes))

	for _, p := range agents {
		require.Equal(d.t, "localhost/weir:"+version, p.Spec.Containers[0].Image)
	}
}
