package cluster

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
)

func TestANodeReachesPodsWhateverItsRoutingRulesSay(t *testing.T) {
	p := startPair(t, testutils.Kernel(t, tools...), "--routing=vxlan", "--masquerade=nftables")
	node := p.n1.Node()
	p.n1.Serve(node, tcp80)
	rules := func() string { return box.Sh(t, node, "ip -4 rule; ip -6 rule") }
	before := rules()

	for i, own := range lab.NodeSpecs(1)[0].Uplink {
		family := []string{"-4", "-6"}[i]
		box.Sh(t, node, "ip %s route add default dev %s table 100", family, lab.Uplink)

		// Without a priority, the rule comes before all of Weir's.
		for _, priority := range []string{"priority 1000", ""} {
			box.Sh(t, node, "ip %s rule add from %s lookup 100 %s", family, own, priority)
			for _, pod := range []*lab.AttachedPod{p.a, p.b} {
				p.n1.Eventually(fmt.Sprint("the node and ", pod.Key(), " reach each other"), func() bool {
					return p.n1.Try(node, own, pod.Addresses[i], tcp80) == nil && p.n1.Try(pod.Netns, netip.Addr{}, own, tcp80) == nil
				})
				require.NoError(t, p.n1.Try(node, own, pod.Addresses[i], udp53))
			}
			require.Contains(t, box.Sh(t, node, "ip route get %s from %s", outside.Addresses[i], own), "table 100", "the rule still holds for others")
		}
		box.Sh(t, node, "ip %s rule del lookup 100; ip %[1]s rule del lookup 100", family)
	}

	p.n1.Eventually("the rules for the pod CIDRs go with the foreign ones", func() bool { return rules() == before })
	require.Empty(t, p.n1.Warnings(t))
}
