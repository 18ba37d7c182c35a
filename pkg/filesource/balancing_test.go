package filesource

import (
	"net/netip"
	"testing"

	"github.com/cilium/statedb"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/workload"
)

func serviceRow(t *testing.T, spec, more string) *workload.Service {
	s, _, _, dir := newSource(t)
	put(t, dir, "all.yaml", "apiVersion: v1\nkind: Service\nmetadata: {name: s, namespace: x}\nspec: {"+spec+"}\n"+more)
	require.False(t, s.Complete())
	scan(t, s)
	require.True(t, s.Complete())
	rows := statedb.Collect(s.cfg.Tables.Services.All(s.cfg.Tables.DB.ReadTxn()))
	require.Len(t, rows, 1, s.Problems())
	return rows[0]
}

func TestAServiceReachesTheTableWithItsSlices(t *testing.T) {
	ip := netip.MustParseAddr
	row := serviceRow(t, `clusterIPs: [10.96.0.1, "fd96::1"], sessionAffinity: ClientIP, internalTrafficPolicy: Local, trafficDistribution: PreferClose,
  type: NodePort, ports: [{port: 80, nodePort: 30080}], externalIPs: [192.0.2.1]`, `---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: s, namespace: x, labels: {kubernetes.io/service-name: s}}
addressType: IPv4
endpoints:
- {addresses: [10.0.0.1], nodeName: n1, targetRef: {kind: Pod, name: p}, hints: {forZones: [{name: a}], forNodes: [{name: n2}]}}
- {addresses: [10.0.0.2], conditions: {ready: false}}
- {addresses: [10.0.0.3], conditions: {ready: false, serving: true, terminating: true}}
- {addresses: [10.0.0.4], conditions: {ready: false, serving: false, terminating: true}}
`)
	require.Equal(t, workload.Balancing{ClusterIPs: []netip.Addr{ip("10.96.0.1"), ip("fd96::1")}, AffinitySeconds: 10800, LocalOnly: true, PreferZone: true,
		Unsupported: []string{`spec.type "NodePort"`, "spec.ports[0].nodePort", "spec.externalIPs"}}, row.Balancing)
	require.Equal(t, []workload.ServiceEndpoint{
		{Addr: ip("10.0.0.1"), Node: "n1", Pod: "x/p", ForZones: []string{"a"}, ForNodes: []string{"n2"}},
		{Addr: ip("10.0.0.2"), Condition: workload.NotReady},
		{Addr: ip("10.0.0.3"), Condition: workload.Terminating},
		{Addr: ip("10.0.0.4"), Condition: workload.NotReady},
	}, row.Slices[0].Endpoints)
}

func TestAWrongFieldOfAServiceIsNamed(t *testing.T) {
	for _, c := range [][2]string{
		{"clusterIP: ten", "spec.clusterIP"},
		{"clusterIPs: [10.96.0.1, 10.96.0.2]", "spec.clusterIPs"},
		{"clusterIP: 10.96.0.1, clusterIPs: [10.96.0.2]", "spec.clusterIPs"},
		{"internalTrafficPolicy: local", "spec.internalTrafficPolicy"},
		{"sessionAffinity: Cookie", "spec.sessionAffinity"},
		{"sessionAffinity: ClientIP, sessionAffinityConfig: {clientIP: {timeoutSeconds: 0}}", "clientIP.timeoutSeconds"},
	} {
		require.Contains(t, serviceRow(t, c[0], "").Invalid, c[1])
	}
}
