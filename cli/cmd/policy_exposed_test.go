package cmd

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	exposedDB = `{apiVersion: v1, kind: Service, metadata: {name: db}, spec: {type: LoadBalancer, selector: {app: db},
  clusterIPs: [10.96.0.20, "fd00:96::20"], externalIPs: [198.51.100.20, "2001:db8:1::20"], ports: [{port: 80, targetPort: 8080, nodePort: 30080}]},
  status: {loadBalancer: {ingress: [{ip: 192.0.2.20}, {ip: "2001:db8::20"}, {ip: 192.0.2.21, ipMode: Proxy}]}}}`

	toDB        = "egress: [{toEndpoints: [{matchLabels: {app: db}}]}]"
	toAddresses = "egress: [{toEntities: [world, host, remote-node]}]"
	toNobody    = "egress: [{}]"
	denyDB      = ", egressDeny: [{toEndpoints: [{matchLabels: {app: db}}]}]"
	dbFromWorld = `{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: db},
  spec: {endpointSelector: {matchLabels: {app: db}}, ingress: [{fromEntities: [world, remote-node]}]}}`
)

// withExposedDB makes the folders old and new, which differ in the rules of web.
func withExposedDB(t *testing.T, old, now string) {
	inWeirCluster(t, "service.yaml", exposedDB, "policy.yaml", rulesOfWeb(now))
	write(t, "old/service.yaml", exposedDB)
	write(t, "old/policy.yaml", rulesOfWeb(old))
}

func TestEveryAddressOfAServiceLeadsAPodToItsBackends(t *testing.T) {
	for name, c := range map[string]struct {
		web, db              string
		atClusterIP, exposed int
	}{
		"a rule for the backends":              {web: toDB, db: dbPolicy(ingressFromWeb), atClusterIP: exitOK, exposed: exitOK},
		"a rule for the called address":        {web: toAddresses, atClusterIP: exitNo, exposed: exitOK},
		"no rule":                              {web: toNobody, atClusterIP: exitNo, exposed: exitNo},
		"a deny of the backends":               {web: toAddresses + denyDB, atClusterIP: exitNo, exposed: exitNo},
		"a deny of the called address":         {web: toDB + ", egressDeny: [{toEntities: [world, host]}]", atClusterIP: exitOK, exposed: exitOK},
		"a backend that admits only outsiders": {web: toAddresses, db: dbFromWorld, atClusterIP: exitNo, exposed: exitNo},
	} {
		t.Run(name, func(t *testing.T) {
			withExposedDB(t, c.web, c.web)
			write(t, "new/db.yaml", c.db)

			for _, addr := range []string{"10.96.0.20:80", "fd00:96::20 80"} {
				policySays(t, "explain -f new web "+addr, c.atClusterIP, "default/db 8080/TCP")
			}
			for _, addr := range []string{"192.0.2.20:80", "2001:db8::20 80", "198.51.100.20:80", "2001:db8:1::20 80", "node:30080"} {
				policySays(t, "explain -f new web "+addr, c.exposed, "default/db 8080/TCP")
			}
		})
	}
}

func TestALoadBalancerThatIsAProxyIsJudgedByItsAddress(t *testing.T) {
	withExposedDB(t, toDB, toAddresses+denyDB)
	policySays(t, "explain -f old web 192.0.2.21:80", exitNo)
	policySays(t, "explain -f new web 192.0.2.21:80", exitOK)
}

func TestSourceRangesMayDropAPod(t *testing.T) {
	withExposedDB(t, toDB, toDB)
	write(t, "new/service.yaml", strings.Replace(exposedDB, "type:", "loadBalancerSourceRanges: [203.0.113.0/24], type:", 1))
	policySays(t, "explain -f new web 192.0.2.20:80", exitNo, "unknown", "loadBalancerSourceRanges")
	policySays(t, "explain -f new web 10.96.0.20:80", exitOK)
}

func TestADiffShowsWhatChangesOnlyAtTheExposedAddresses(t *testing.T) {
	withExposedDB(t, toAddresses, toAddresses+denyDB)
	for _, way := range []string{"address 192.0.2.20", "address 2001:db8::20", "address 198.51.100.20", "node port 30080"} {
		policySays(t, "diff old new -o json", exitNo, "through the "+way, `"risk": "closed"`)
		require.NotContains(t, policySays(t, "diff new old -o json", exitNo, "through the "+way), `"risk": "closed"`)
	}

	write(t, "old/policy.yaml", rulesOfWeb(toDB))
	require.NotContains(t, policySays(t, "diff old new", exitNo), "through the address")
}

// recordWeb writes an allowed call of the pod web to flows.jsonl.
func recordWeb(t *testing.T, destination string) {
	write(t, "flows.jsonl", fmt.Sprintf(`{"time": "2026-01-01T00:00:00Z", "type": "verdict", "verdict": "allow", "direction": "egress", "proto": "TCP", `+
		`"source": {"ip": "10.0.0.1", "port": 40000, "identity": 1000, "pod": "default/web", "labels": %s}, "destination": {%s}}`+"\n", recordedLabels("web"), destination))
}

func recordedLabels(app string) string {
	return `["k8s:app=` + app + `", "k8s:io.kubernetes.pod.namespace=default", "k8s:io.cilium.k8s.policy.cluster=default"]`
}

func TestARecordedCallOfAnExposedAddressIsReplayedAtTheBackends(t *testing.T) {
	for name, destination := range map[string]string{
		"a load balancer": `"ip": "192.0.2.20", "port": 80, "labels": ["reserved:world-ipv4"], "service": "default/db"`,
		"a node port":     `"ip": "172.18.0.3", "port": 30080, "labels": ["reserved:remote-node"]`,
	} {
		t.Run(name, func(t *testing.T) {
			withExposedDB(t, toDB, toAddresses)
			recordWeb(t, destination)
			policySays(t, "diff old new --replay flows.jsonl", exitOK)
			policySays(t, "unused old --replay flows.jsonl", exitOK)

			write(t, "new/db.yaml", dbFromWorld)
			policySays(t, "diff old new --replay flows.jsonl", exitNo, "CiliumNetworkPolicy default/db")

			write(t, "new/db.yaml", "")
			write(t, "new/policy.yaml", rulesOfWeb(toAddresses+denyDB))
			policySays(t, "diff old new --replay flows.jsonl", exitNo, "egressDeny[0]")
		})
	}
}
