package drift

import (
	"fmt"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/weirnet/weir/pkg/datapath/upkeep"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
)

// The node is the gateway of its own pod.
const egressObjects = `
{apiVersion: v1, kind: Node, metadata: {name: box}}
---
{apiVersion: cilium.io/v2, kind: CiliumEgressGatewayPolicy, metadata: {name: out}, spec: {selectors: [{podSelector: {matchLabels: {pod: client}}}],
  destinationCIDRs: [198.51.100.0/24], egressGateway: {nodeSelector: {}, egressIP: 198.18.0.80}}}
---
`

func TestTheObjectsOfTheEgressGatewayAreRepairedAtOnce(t *testing.T) {
	env := testutils.Kernel(t, testutils.Tool("nft"))
	n := startNode(t, env.BPFRoot, egressObjects, "--enable-egress-gateway", "--masquerade=nftables", "--node-check=1h", "--policy-check=1h")
	n.sh("ip address add 198.18.0.80/32 dev out0")
	n.restart()

	host := n.Record.Hosts[0].Netns
	var right, wrong atomic.Int64
	box.Capture(t, host, func(p box.Packet) {
		switch {
		case p.UDPPort == 0:
		case p.Source == netip.MustParseAddr("198.18.0.80"):
			right.Add(1)
		default:
			wrong.Add(1)
		}
	})
	flow := n.newStream(n.client.Netns, host, outside.Addresses[0], 1000)
	awaitRight := func() {
		before := right.Load()
		n.until("datagrams leave with the egress address", func() bool { flow.send(1); return right.Load() > before })
	}
	awaitRight()

	for _, r := range []struct {
		object upkeep.Object
		script string
	}{
		{upkeep.Route, "ip rule del pref 90"},
		{upkeep.Route, "ip route flush table all proto 87 root 198.51.100.0/24"},
		{upkeep.Link, "ip link del weir_egress"},
		{upkeep.FilterRules, "nft delete table inet weir_egress"},
		{upkeep.FilterRules, "nft flush chain inet weir_egress translate"},
		{upkeep.FilterRules, "nft flush set inet weir_egress selected_ip"},
	} {
		counter := fmt.Sprintf("weir_drift_repairs_total{object=%q}", r.object)
		count, began := n.metric(counter), now()
		n.sh(r.script)
		n.until("the repair is counted: "+r.script, func() bool { flow.send(10); return n.metric(counter) > count })
		awaitRight()
		t.Logf("%-55s repaired after %s", r.script, (now() - began).Round(time.Millisecond))
	}
	assert.Zero(t, wrong.Load(), "datagrams with another source")
}
