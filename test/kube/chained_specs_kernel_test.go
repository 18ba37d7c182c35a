//go:build kube

package kube

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestChainedSpecsOnFlannel(t *testing.T) {
	c := startCluster(t, "ipv4", true, extras{network: "flannel", stays: true})
	c.addNode()
	c.runChainedSpecs("", "cbr0/90-weir.conf")
}

func TestChainedSpecsOnRoutedVeths(t *testing.T) {
	c := startCluster(t, "ipv4", true, extras{network: "routed", stays: true, nftables: true})
	c.addNode()
	for _, n := range c.nodes {
		c.addUplinkForPods(n)
	}
	c.runChainedSpecs("agent.settings.cni-merged-copy=true,agent.settings.pod-cidrs={$POD_CIDRS}", "00-00-weir.conflist")
}

// addUplinkForPods fills table 2. Like a cloud, the router drops the packets of pods that come by the other uplink.
func (c *cluster) addUplinkForPods(n *node) {
	c.must(fmt.Sprintf(`n=%d node="nsenter --net=%s" router="nsenter --net=$OUTSIDE"
		$node sysctl net.ipv4.ip_forward=1 net.ipv4.conf.all.rp_filter=2
		$router sysctl net.ipv4.ip_forward=1 net.ipv4.conf.all.rp_filter=1
		$node ip link add eth1 up type veth peer name pods$n netns $OUTSIDE
		$router ip link set pods$n up
		$router ip address add 172.16.$n.1/24 dev pods$n
		$node ip address add 172.16.$n.2/24 dev eth1
		$node ip route add default via 172.16.$n.1 table 2
		$router ip route add 10.244.10$n.0/24 via 172.16.$n.2`, n.number, n.netns))
	c.t.Cleanup(func() { c.must(fmt.Sprint("nsenter --net=$OUTSIDE ip link delete pods", n.number)) })
}

// runChainedSpecs checks the other plugin alone, adds Weir by the file, and runs the specs.
func (c *cluster) runChainedSpecs(values, file string) {
	c.must(`for node in node1 node2; do
		kubectl run $node --image=` + agnhost + ` --overrides='{"spec": {"nodeName": "'$node'"}}'; done; ` + awaitPods + "node1 node2")
	const ping = `kubectl exec node1 -- ping -c1 "$(kubectl get pod node2 -o jsonpath={.status.podIP})"`
	c.eventually(ping)
	for _, n := range c.nodes { // the bridge came with the first pod, and its address gets a route after a second
		c.eventually(fmt.Sprintf(`[ -z "$(nsenter --net=%s ip address show tentative)" ]`, n.netns))
	}
	before := c.stateOfNodes()

	c.must(`helm install weir install/chart -n kube-system --set "` + values + `" \
		--set=agent.settings.{chained=true,chained-mode=enforce,deny-response=reject}
		kubectl -n kube-system rollout status daemonset/weir`)
	c.eventually(`ls "$NODE"/root/etc/cni/net.d/` + file + "; bin/weir status --all-nodes")
	c.must(ping)
	c.runSpecs()
	c.eventually(`[ -z "$(kubectl get pods -A --field-selector metadata.namespace!=default,metadata.namespace!=kube-system -o name)" ]`)
	out, err := c.try(`cp -r "$REPORTS"/node*/pods/kube-system_* "$REPORTS"; bin/weir status --all-nodes`)
	assert.NoError(c.t, err, out)

	c.must("helm uninstall weir -n kube-system")
	c.checkNoTrace(before)
	c.must(ping)
}
