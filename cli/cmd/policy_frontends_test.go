package cmd

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	weirDaemonSet = `{apiVersion: apps/v1, kind: DaemonSet, metadata: {name: weir, namespace: kube-system},
  spec: {template: {metadata: {labels: {app.kubernetes.io/name: weir}}, spec: {hostNetwork: true}}}}`
	nativeRouting     = `{apiVersion: v1, kind: ConfigMap, metadata: {name: weir, namespace: kube-system}, data: {weir.yaml: "routing: native"}}`
	dnsCacheDaemonSet = `{apiVersion: apps/v1, kind: DaemonSet, metadata: {name: cache, namespace: kube-system},
  spec: {template: {spec: {hostNetwork: true, containers: [{name: c, args: [-localip, 169.254.25.10, -conf, Corefile]}]}}}}`
	clusterDNS = `{apiVersion: v1, kind: Pod, metadata: {name: coredns, namespace: kube-system, labels: {k8s-app: kube-dns}}}
---
{apiVersion: v1, kind: Service, metadata: {name: kube-dns, namespace: kube-system}, spec: {selector: {k8s-app: kube-dns}, ports: [{port: 53, protocol: UDP}]}}`
	publicDB = `{apiVersion: v1, kind: Service, metadata: {name: db}, spec: {type: LoadBalancer, selector: {app: db}, ports: [{port: 80, targetPort: 8080}]},
  status: {loadBalancer: {ingress: [{ip: 192.0.2.20}]}}}`
	usualEgress = `{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: web}, spec: {podSelector: {matchLabels: {app: web}}, policyTypes: [Egress], egress: [
  {to: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: kube-system}}, podSelector: {matchLabels: {k8s-app: kube-dns}}}], ports: [{port: 53, protocol: UDP}]},
  {to: [{podSelector: {matchLabels: {app: db}}}]}]}}`

	dependsOnPlugin = "the result depends on the plugin"
)

func TestTheAddressesOfAServiceChangeAVerdictOnlyIfTheInputInstallsWeir(t *testing.T) {
	inRepository(t, "pods.yaml", webAndDB+publicDB, "dns.yaml", clusterDNS, "cache.yaml", dnsCacheDaemonSet, "policy.yaml", usualEgress)

	policySays(t, "explain web svc:kube-dns:53/UDP", exitOK, dependsOnPlugin, "DNS cache at 169.254.25.10")
	policySays(t, "explain web 169.254.25.10:53/UDP", exitNo, dependsOnPlugin, "Service kube-system/kube-dns")
	policySays(t, "explain web 192.0.2.20:80", exitNo, dependsOnPlugin, "Weir judges the backends of svc:default/db:80/TCP, with the verdict allow")
	policySays(t, "lint .", exitOK, "WL307", "169.254.25.10", dependsOnPlugin, "0 findings, 1 note")

	write(t, "weir.yaml", weirDaemonSet)
	out := policySays(t, "explain web 169.254.25.10:53/UDP", exitOK, "egress[0]", "Service kube-system/kube-dns") +
		policySays(t, "explain web 192.0.2.20:80", exitOK, "egress[1]", "default/db 8080/TCP") +
		policySays(t, "explain web 192.0.2.20:8080", exitNo) +
		policySays(t, "lint .", exitOK, "WL307")
	require.NotContains(t, out, dependsOnPlugin)
}

func TestAClusterIPAndAClusterNameStandForTheBackends(t *testing.T) {
	service := strings.Replace(publicDB, "type: LoadBalancer", "clusterIP: 10.96.0.20", 1)
	byName := func(match string) string {
		return rulesOfWeb(`egress: [{toFQDNs: [{` + match + `}]}, {toCIDR: [10.96.0.20/32]},
		  {toEndpoints: [{}], toPorts: [{ports: [{port: "53"}], rules: {dns: [{matchPattern: "*"}]}}]}]`)
	}
	names := []string{"db.default.svc.cluster.local", "DB.default.svc.", "db.default", "10.96.0.20"}
	inRepository(t, "pods.yaml", webAndDB+service)

	for _, match := range []string{
		"matchName: db.default.svc.cluster.local", "matchName: db.default",
		"matchPattern: '*.default.svc.cluster.local'", "matchPattern: '*.svc.cluster.local'", "matchPattern: '**.cluster.local'",
	} {
		write(t, "policy.yaml", byName(match))
		policySays(t, "lint .", exitNo, "WL110", "toServices")
		for _, name := range names {
			policySays(t, "explain web "+name+" 80", exitNo, "default/db 8080/TCP")
		}
	}

	for _, match := range []string{"matchName: db.example", "matchName: db.default.svc.east.local", "matchPattern: '*'", "matchPattern: '*.other.svc.cluster.local'"} {
		write(t, "policy.yaml", byName(match))
		require.NotContains(t, policySays(t, "lint .", exitOK), "WL110", match)
	}

	write(t, "policy.yaml", rulesOfWeb("egress: [{toEndpoints: [{matchLabels: {app: db}}]}]"))
	for _, name := range names {
		policySays(t, "explain web "+name+" 80", exitOK)
	}
	policySays(t, "explain web db.db.default.svc 8080", exitOK, "default/web -> default/db 8080/TCP")
}

func TestARuleForTheAPIServerNeedsItsTargetPort(t *testing.T) {
	const server = `{apiVersion: v1, kind: Service, metadata: {name: kubernetes}, spec: {clusterIP: 10.96.0.1, ports: [{name: https, port: 443}]}}
---
{apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: kubernetes, labels: {kubernetes.io/service-name: kubernetes}},
  addressType: IPv4, endpoints: [{addresses: [192.0.2.1]}], ports: [{name: https, port: 6443}]}`
	rule := func(port string) string {
		return rulesOfWeb(`egress: [{toEntities: [kube-apiserver], toPorts: [{ports: [{port: "` + port + `", protocol: TCP}]}]}]`)
	}
	inRepository(t, "pods.yaml", webAndDB+server, "policy.yaml", rule("443"))
	policySays(t, "lint .", exitOK, "WL210", "write the port 6443")

	write(t, "policy.yaml", rule("6443"))
	require.NotContains(t, policySays(t, "lint .", exitOK), "WL210")
}

func TestAPodOfTheHostNetworkMayRunOnAnotherNode(t *testing.T) {
	const controller = `{apiVersion: v1, kind: Pod, metadata: {name: gate, namespace: edge}, spec: {hostNetwork: true}}`
	const fromEdge = "ingress: [{from: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: edge}}}]}]"
	inRepository(t, "pods.yaml", webAndDB+controller, "policy.yaml", dbPolicy(fromEdge))
	policySays(t, "explain gate db 8080", exitNo, "unknown", "edge/gate counts as remote-node")
	policySays(t, "explain gate web 8080", exitOK)
	policySays(t, "lint .", exitNo, "WL209")

	write(t, "pods.yaml", webAndDB+strings.Replace(controller, "hostNetwork:", "nodeName: far, hostNetwork:", 1))
	policySays(t, "explain gate db 8080", exitNo, "with the address of its node among the peers")
}

func TestARuleByClientAddressIsDoubtedOnlyWithoutTheTunnel(t *testing.T) {
	inRepository(t, "pods.yaml", webAndDB, "service.yaml", publicDB, "policy.yaml", dbPolicy("ingress: [{from: [{ipBlock: {cidr: 198.51.100.0/24}}]}]"))
	const question = "explain 198.51.100.7 svc:db:80"

	write(t, "weir.yaml", weirDaemonSet)
	require.NotContains(t, policySays(t, question, exitOK)+policySays(t, "lint .", exitOK), "externalTrafficPolicy")

	for _, setting := range []string{"routing: native", "chained: true"} {
		write(t, "settings.yaml", strings.Replace(nativeRouting, "routing: native", setting, 1))
		policySays(t, question, exitNo, "unknown", "externalTrafficPolicy: Local")
		policySays(t, "lint .", exitOK, "WL308", "Service default/db")
	}

	write(t, "service.yaml", strings.Replace(publicDB, "type:", "externalTrafficPolicy: Local, type:", 1))
	require.NotContains(t, policySays(t, question, exitOK)+policySays(t, "lint .", exitOK), "externalTrafficPolicy")
}

func TestQueriesToADNSCacheGetAndUseTheUsualRule(t *testing.T) {
	const query = `{"time": "2026-01-01T00:00:00Z", "type": "verdict", "verdict": "allow", "direction": "egress", "proto": "UDP", ` +
		`"source": {"ip": "10.0.0.1", "port": 40000, "identity": 1000, "pod": "default/web", "labels": ["k8s:app=web", "k8s:io.kubernetes.pod.namespace=default"]}, ` +
		`"destination": {"ip": "169.254.20.10", "port": 53, "identity": 1, "labels": ["reserved:host"], "service": "kube-system/kube-dns"}}`
	inRepository(t, "flows.jsonl", query+"\n", "policy.yaml", usualEgress)

	suggested := policySays(t, "suggest flows.jsonl", exitOK, "k8s-app: kube-dns")
	require.NotRegexp(t, `host|169\.254`, suggested)
	require.Equal(t, 1, strings.Count(suggested, "k8s-app: kube-dns"), suggested)

	require.NotContains(t, policySays(t, "unused . --replay flows.jsonl", exitNo, "egress[1]"), "egress[0]")
}

// inWeirCluster makes the folders old and new, with a DNS cache and a load balancer. The further files are only in new.
func inWeirCluster(t *testing.T, changed ...string) {
	var files []string
	for _, dir := range []string{"old/", "new/"} {
		files = append(files, dir+"pods.yaml", webAndDB+clusterDNS, dir+"service.yaml", publicDB,
			dir+"cache.yaml", dnsCacheDaemonSet, dir+"policy.yaml", usualEgress, dir+"weir.yaml", weirDaemonSet)
	}
	inRepository(t, files...)

	for file := range slices.Chunk(changed, 2) {
		write(t, "new/"+file[0], file[1])
	}
}

func rulesOfWeb(rules string) string {
	return `{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: web}, spec: {endpointSelector: {matchLabels: {app: web}}, ` + rules + `}}`
}

var localDB = strings.Replace(publicDB, "type:", "externalTrafficPolicy: Local, type:", 1)

func TestRulesForSomeNameServersAllowTheCacheTogether(t *testing.T) {
	const canary = `{apiVersion: v1, kind: Pod, metadata: {name: canary, namespace: kube-system, labels: {k8s-app: kube-dns, track: canary}}}`
	const inSystem = `matchLabels: {io.kubernetes.pod.namespace: kube-system}`
	const toStable = `{toEndpoints: [{` + inSystem + `, matchExpressions: [{key: track, operator: DoesNotExist}]}]}`
	const toCanary = `toEndpoints: [{` + inSystem + `, matchExpressions: [{key: track, operator: Exists}]}]`
	const oneName = `toPorts: [{ports: [{port: "53", protocol: UDP}], rules: {dns: [{matchName: example.com}]}}]`

	inWeirCluster(t, "canary.yaml", canary, "policy.yaml", rulesOfWeb("egress: ["+toStable+", {"+toCanary+"}]"))
	policySays(t, "explain -f new web 169.254.25.10:53/UDP", exitOK)

	for _, rules := range []string{toStable, toStable + ", {" + toCanary + ", " + oneName + "}"} {
		write(t, "new/policy.yaml", rulesOfWeb("egress: ["+rules+"]"))
		policySays(t, "explain -f new web 169.254.25.10:53/UDP", exitNo)
		lintNotes(t, "do not allow all backends alike")
	}
}

func lintNotes(t *testing.T, reason string) {
	t.Helper()
	_, out, _ := runWeir(t, "policy", "lint", "new")
	require.Regexp(t, "WL310.*"+reason, out)
}

func TestADenyForTheHostCutsTheDNSCache(t *testing.T) {
	inWeirCluster(t, "deny.yaml", rulesOfWeb("egressDeny: [{toEntities: [host]}]"))
	policySays(t, "diff old new", exitNo, "DNS cache at 169.254.25.10: allow becomes deny", "egressDeny[0]")
	policySays(t, "diff new new", exitOK)
	lintNotes(t, "denies the node's DNS cache")
}

func TestADiffShowsTheClientsThatATrafficPolicyCuts(t *testing.T) {
	office := dbPolicy("ingress: [{from: [{ipBlock: {cidr: 198.51.100.0/24}}]}]")
	inWeirCluster(t, "db.yaml", office)
	write(t, "old/db.yaml", office)
	write(t, "old/service.yaml", localDB)
	policySays(t, "diff old new", exitOK)

	write(t, "new/settings.yaml", nativeRouting)
	policySays(t, "diff old new", exitNo, "198.51.100.0/24 -> svc:default/db:80/TCP", "allow becomes deny")
}

func TestTheHintForALoadBalancerNamesThePortThatTheRuleNeeds(t *testing.T) {
	const wrongPort = `toPorts: [{ports: [{port: "80", protocol: TCP}]}]`
	inWeirCluster(t, "policy.yaml", rulesOfWeb("egress: [{toEndpoints: [{matchLabels: {app: db}}], "+wrongPort+"}]"))
	out := policySays(t, "explain -f new web 192.0.2.20:80", exitNo, "would be allowed with port 8080/TCP")
	require.NotContains(t, out, "with port 80/TCP")
}

func TestAnOutsideClientOfALoadBalancerIsReferredToItsService(t *testing.T) {
	inWeirCluster(t, "policy.yaml", dbPolicy(ingressFromWeb))
	out := policySays(t, "explain -f new 198.51.100.7 192.0.2.20:80", exitFailed, "give svc:default/db:80/TCP")
	require.NotContains(t, out, "no policy judges")
	policySays(t, "explain -f new 198.51.100.7 svc:default/db:80/TCP", exitNo, "deny")
}
