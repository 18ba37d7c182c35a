package cmd

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTheOfflineCommandsJudgeNodes(t *testing.T) {
	const nodes = `{apiVersion: cilium.io/v2, kind: CiliumClusterwideNetworkPolicy, metadata: {name: nodes},
  spec: {nodeSelector: {}, ingress: [{fromCIDR: [198.51.100.0/24], toPorts: [{ports: [{port: "22", protocol: TCP}]}]}, {fromEntities: [remote-node]}]}}`
	before, after := hostPodsFolder(t, nil), hostPodsFolder(t, map[string]string{"nodes.yaml": nodes, "nodes_test.yaml": `apiVersion: weir.net/v1
kind: PolicyTest
metadata: {name: nodes}
expect:
  - {from: 198.51.100.7, to: n1, port: 22, verdict: allow, rule: "CiliumClusterwideNetworkPolicy nodes ingress[0]"}
  - {from: 203.0.113.9, to: [n1, ops/exporter], port: [22, 9100], verdict: deny, rule: default deny}
  - {from: [n2, node], to: n1, port: 10250, verdict: allow}
`})
	for _, c := range []struct {
		args []string
		code int
		says string
	}{
		{[]string{"test", after}, exitOK, "7 expectations passed"},
		{[]string{"explain", "-f", after, "203.0.113.9", "n1", "22"}, exitNo, "(default deny)\n    the node is selected by"},
		{[]string{"explain", "-f", after, "203.0.113.9", "n1", "68/UDP"}, exitOK, `allow by the built-in host rule "DHCP client"`},
		{[]string{"table", after, "--to", "n2"}, exitOK, "n2:22/TCP"},
		{[]string{"diff", before, after}, exitNo, "3 newly denied, 1 newly isolated"},
	} {
		code, out, errOut := runWeir(t, append([]string{"policy"}, c.args...)...)
		require.Equal(t, c.code, code, "%v: %s", c.args, errOut)
		require.Contains(t, out, c.says)
	}
}
