//go:build kube

package kube

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/service/speaker"
	"github.com/weirnet/weir/test/box"
)

const (
	egressPage = "docs/egress.md"
	partner    = "203.0.113.10"
)

// TestEgressGuide follows the page on two kubelets, and adds failover before the way back.
func TestEgressGuide(t *testing.T) {
	c := startSeveral(t, 2, os.Getenv("ROUTING"), extras{})
	sources := c.startPartner()
	c.Apply(fmt.Sprintf(`{apiVersion: v1, kind: Pod, metadata: {name: billing, labels: {app: billing}},
  spec: {nodeName: node1, containers: [{name: c, image: %q}]}}`, agnhost))
	const call = "kubectl exec billing -- /agnhost connect --timeout=2s " + partner + ":443"
	c.eventually(call)
	require.Equal(t, c.nodes[0].addrs[:1], sources(), "the control")

	// The node that can be cut off must be the first choice.
	address := netip.MustParseAddr("192.0.2.80")
	for speaker.UsualGateway(address.String(), []string{"node1", "node2"}) != "node2" {
		address = address.Next()
	}
	toCluster := strings.NewReplacer("198.51.100.80", address.String(), "n2", "node2", "bank.yaml", c.reports+"/bank.yaml")
	follow := func(heading string) string {
		out := c.must("PATH=$PWD/bin:$PATH\n" + toCluster.Replace(c.commands(egressPage, heading)))
		t.Logf("%s:\n%s", heading, out)
		return out
	}
	requireSource := func(why string) {
		c.eventually(call)
		require.Equal(t, []string{address.String()}, sources(), why)
	}

	follow("Switch on")
	page, err := os.ReadFile(tree + "/" + egressPage)
	require.NoError(t, err)
	policy := regexp.MustCompile("(?s)```yaml test=TestEgressGuide\n(.*?)```").FindSubmatch(page)
	require.NoError(t, os.WriteFile(c.reports+"/bank.yaml", []byte(toCluster.Replace(string(policy[1]))), 0o600))
	onGateway := "nsenter --net=" + c.nodes[1].netns
	c.must(fmt.Sprintf("%s ip addr add %s/24 dev eth0", onGateway, address))
	require.Contains(t, follow("Apply a policy"), "leaves by node2 as "+address.String())
	requireSource("under the policy")

	c.must(fmt.Sprintf("%s ip addr del %s/24 dev eth0", onGateway, address))
	c.eventually("(bin/weir why --live default/billing " + partner + ":443 || true) | grep 'node2 says: no device has the address'")

	c.must(`helm upgrade weir install/chart -n kube-system --reuse-values --set loadBalancer.enabled=true,loadBalancer.probeInterval=1s
		kubectl -n kube-system rollout status daemonset/weir; kubectl -n kube-system rollout status daemonset/weir-speaker
		kubectl annotate ciliumegressgatewaypolicy bank weir.net/failover=address; kubectl label node node1 role=egress`)
	c.eventually("bin/weir status --all-nodes")
	requireSource("with failover")
	c.must("nsenter --net=$OUTSIDE ip link set node2 nomaster")
	requireSource("while the gateway is cut off")
	c.must("nsenter --net=$OUTSIDE ip link set node2 master wire")
	c.eventually("bin/weir status --all-nodes")
	requireSource("after its return")

	follow("Switch off")
	c.eventually(call)
	require.Equal(t, c.nodes[0].addrs[:1], sources())
	for _, n := range c.nodes {
		left := c.must("nsenter --net=" + n.netns + " sh -c 'ip link; nft list tables'")
		require.NotContains(t, left, "weir_egress", n.name)
	}

	c.must("kubectl delete pod billing --now")
	c.uninstall()
}

// startPartner returns a function that gives the sources of all packets to the partner since its last call.
func (c *cluster) startPartner() (sources func() []string) {
	outside := lab.Netns(c.outside.Path())
	c.must("nsenter --net=$OUTSIDE sh -ec 'ip link set lo up; ip addr add " + partner + " dev lo'")

	// The kernel completes the handshakes.
	var listener net.Listener
	require.NoError(c.t, outside.Do(func() (err error) {
		listener, err = net.Listen("tcp", partner+":443")
		return err
	}))
	c.t.Cleanup(func() { _ = listener.Close() })

	var seen []string
	capture := func() (stop func()) {
		return box.Capture(c.t, outside, func(p box.Packet) {
			if p.Destination.String() == partner && !slices.Contains(seen, p.Source.String()) {
				seen = append(seen, p.Source.String())
			}
		})
	}
	stop := capture()
	return func() (all []string) {
		stop()
		all, seen = seen, nil
		stop = capture()
		return all
	}
}
