package filesource

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/cilium/statedb"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/workload"
)

func serviceRow(t *testing.T, spec, more string) *workload.Service {
	s, _, _, dir := newSource(t)
	put(t, dir, "all.yaml", "apiVersion: v1\nkind: Service\nmetadata: {name: s, namespace: x}\nspec: {"+spec+"}\n"+more)
	require.False(t, s.pipeline.Complete())
	scan(t, s)
	require.True(t, s.pipeline.Complete())
	rows := statedb.Collect(s.pipeline.Tables.Services.All(s.pipeline.Tables.DB.ReadTxn()))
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
		Exposure: &workload.Exposure{NodePorts: []uint16{30080}, ExternalIPs: []netip.Addr{ip("192.0.2.1")}}}, row.Balancing)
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
		{"type: NodePort, ports: [{port: 80, nodePort: 70000}]", "spec.ports[0].nodePort"},
		{"externalIPs: [192.0.2.1, nowhere]", "spec.externalIPs[1]"},
		{"type: LoadBalancer, loadBalancerSourceRanges: [192.0.2.1]", "spec.loadBalancerSourceRanges[0]"},
		{"type: NodePort, externalTrafficPolicy: local", "spec.externalTrafficPolicy"},
		{"type: LoadBalancer, healthCheckNodePort: -1", "spec.healthCheckNodePort"},
		{"sessionAffinity: Cookie", "spec.sessionAffinity"},
		{"sessionAffinity: ClientIP, sessionAffinityConfig: {clientIP: {timeoutSeconds: 0}}", "clientIP.timeoutSeconds"},
	} {
		require.Contains(t, serviceRow(t, c[0], "").Invalid, c[1])
	}
}

func TestAMistakeKeepsAWorkingServiceInForce(t *testing.T) {
	const good = `apiVersion: v1
kind: Service
metadata: {name: web, namespace: x}
spec: {clusterIP: 10.96.0.1, sessionAffinity: None, internalTrafficPolicy: Local, ports: [{port: 80}]}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: web, namespace: x, labels: {kubernetes.io/service-name: web}}
addressType: IPv4
ports: [{port: 90}]
endpoints: [{addresses: [10.0.0.1]}]
`
	for _, value := range []string{"10.96.0.1", "None", "Local", "80", "90"} {
		s, _, _, dir := newSource(t)
		rows := func() []*workload.Service {
			later(t, s)
			return statedb.Collect(s.pipeline.Tables.Services.All(s.pipeline.Tables.DB.ReadTxn()))
		}
		put(t, dir, "pod.yaml", podA)
		put(t, dir, "a.yaml", good)
		want, wrong := rows(), strings.Replace(good, value, value+"000", 1)
		kept := func(when string) {
			require.Equal(t, want, rows(), "%s: %s", value, when)
			require.Contains(t, s.Problems()[0].Text, value+"000", when)
			require.NotEmpty(t, s.cfg.Warnings.List(), when)
		}
		put(t, dir, "a.yaml", wrong)
		kept("edited")
		s, _ = restarted(t, s)
		kept("restarted")
		remove(t, dir, "a.yaml")
		put(t, dir, "b.yaml", wrong)
		kept("moved")
		put(t, dir, "b.yaml", strings.Replace(good, "80", "81", 1))
		require.EqualValues(t, 81, rows()[0].Ports[0].Port)
		require.Empty(t, s.Problems())
	}
}
