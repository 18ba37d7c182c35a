package cluster

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
)

func TestFaultsOfPathsAreToldApart(t *testing.T) {
	env := testutils.Kernel(t, testutils.Tool("nft"), testutils.Tool("curl"))
	// A result is given for the node and the pods in IPv4, then in IPv6.
	for routing, faults := range map[string]map[string][2]string{
		"native": {
			"n2": {`iifname n2 drop; oifname n2 drop`, "lost lost lost lost"},
			"n3": {`iifname n1 oifname n3 ip protocol { tcp, icmp } drop`, "one-way one-way ok ok"},
			"n4": {`oifname n4 meta length > 1400 drop`, "ok mtu-hole ok mtu-hole"},
			"n5": {`oifname n5 ip protocol tcp drop; oifname n5 icmpv6 type echo-request drop`, "no-tcp no-tcp no-icmp no-icmp"},
		},
		"vxlan": {
			"n2": {`iifname n1 oifname n2 udp dport 8472 drop`, "ok one-way ok one-way"},
			"n3": {`oifname n3 meta length > 1480 drop`, "ok mtu-hole ok mtu-hole"},
		},
	} {
		c := box.StartCluster(t, box.Options{
			BPFRoot: env.BPFRoot, Files: map[string]string{"x.yaml": "{apiVersion: v1, kind: Namespace, metadata: {name: x}}"},
			AgentFlags: []string{"--routing=" + routing, "--node-probe=200ms", "--prometheus-serve-addr=9962"},
		}, lab.NodeSpecs(len(faults)+1))
		n1 := c.Boxes[0]
		await := func(faulty bool) {
			want := map[string]string{}
			for node, fault := range faults {
				if want[node] = "ok ok ok ok"; faulty {
					want[node] = fault[1]
				}
			}
			n1.Eventually(fmt.Sprint("the results are ", want), func() bool {
				nodes, err := n1.Agent.Nodes(t.Context())
				have := map[string]string{}
				for _, n := range nodes {
					for _, p := range n.Probes {
						have[n.Name] = strings.TrimSpace(have[n.Name] + " " + p.Result)
					}
				}
				return err == nil && maps.Equal(have, want)
			})
		}
		await(false)
		var rules []string
		for _, fault := range faults {
			rules = append(rules, fault[0])
		}
		box.Sh(t, c.Node(), "nft 'table bridge faults { chain c { type filter hook forward priority 0; %s; }; }'", strings.Join(rules, "; "))
		await(true)
		weir := box.Binary(t, "weir") + " --socket " + n1.Socket()
		n1.Eventually("the status tells", func() bool {
			status := box.Sh(t, n1.Node(), "%s status || true", weir)
			return strings.Contains(status, "full ones are lost") && strings.Contains(status, "the probes of that node arrive here")
		})
		t.Log("\n" + box.Sh(t, n1.Node(), "%s node probes", weir))
		require.Contains(t, box.Sh(t, n1.Node(), "curl --noproxy '*' -sm20 127.0.0.1:9962/metrics"), `weir_node_probes{path="pods",result="mtu-hole"} 2`)
		box.Sh(t, c.Node(), "nft delete table bridge faults")
		await(false)
		c.Close()
	}
}
