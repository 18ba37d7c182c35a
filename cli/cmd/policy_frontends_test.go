package cmd

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	weirDaemonSet = `{apiVersion: apps/v1, kind: DaemonSet, metadata: {name: weir, namespace: kube-system},
  spec: {template: {metadata: {labels: {app.kubernetes.io/name: weir}}, spec: {hostNetwork: true}}}}`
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
	policySays(t, "explain web 192.0.2.20:80", exitNo, dependsOnPlugin, "egress[1]", "Service default/db")
	policySays(t, "lint .", exitOK, "WL307", "169.254.25.10", "192.0.2.20", dependsOnPlugin, "0 findings, 2 notes")

	write(t, "weir.yaml", weirDaemonSet)
	out := policySays(t, "explain web 169.254.25.10:53/UDP", exitOK, "egress[0]", "Service kube-system/kube-dns") +
		policySays(t, "explain web 192.0.2.20:80", exitOK, "egress[1]", "Service default/db") +
		policySays(t, "explain web 192.0.2.20:8080", exitNo) +
		policySays(t, "lint .", exitOK, "WL307")
	require.NotContains(t, out, dependsOnPlugin)
}

func TestARuleByClientAddressIsDoubtedUnlessTheServiceKeepsIt(t *testing.T) {
	inRepository(t, "pods.yaml", webAndDB, "service.yaml", publicDB, "policy.yaml", dbPolicy("ingress: [{from: [{ipBlock: {cidr: 198.51.100.0/24}}]}]"))
	const question = "explain 198.51.100.7 svc:db:80"

	policySays(t, question, exitOK, dependsOnPlugin, "externalTrafficPolicy: Local")
	policySays(t, "lint .", exitOK, "WL308", "Service default/db", dependsOnPlugin)

	write(t, "weir.yaml", weirDaemonSet)
	policySays(t, question, exitNo, "unknown", "externalTrafficPolicy: Local")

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
