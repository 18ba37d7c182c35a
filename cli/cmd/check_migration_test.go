package cmd

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	ciliumRelease = `{apiVersion: helm.toolkit.fluxcd.io/v2, kind: HelmRelease, metadata: {name: cni}, spec: {chart: {spec: {chart: cilium}}, %s}}`
	behindGateway = `{apiVersion: gateway.networking.k8s.io/v1, kind: Gateway, metadata: {name: front}, spec: {gatewayClassName: cilium, addresses: [{value: 192.0.2.80}]}}
---
{apiVersion: gateway.networking.k8s.io/v1, kind: HTTPRoute, metadata: {name: web}, spec: {parentRefs: [{name: front}], rules: [{backendRefs: [{name: web, port: 80}]}]}}
---
{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {selector: {app: web}, ports: [{port: 80}]}}
---
{apiVersion: v1, kind: Pod, metadata: {name: web, labels: {app: web}}, spec: {containers: [{name: c, image: i}]}}
`
)

func ciliumObject(kind, spec string) string {
	return fmt.Sprintf("\n---\n{apiVersion: cilium.io/v2, kind: Cilium%s, metadata: {name: a}, spec: {%s}}\n", kind, spec)
}

func balancerService(metadata, spec string) string {
	return fmt.Sprintf("\n---\n{apiVersion: v1, kind: Service, metadata: {name: api, %s}, spec: {type: LoadBalancer, ports: [{port: 6443}], %s}}\n", metadata, spec)
}

// checkCilium runs the check on a release with some values, and on further objects.
func checkCilium(t *testing.T, values, objects string, flags ...string) (code int, output string) {
	dir := migrationFolder(t, map[string]string{"all.yaml": fmt.Sprintf(ciliumRelease, "values: {ipam: {mode: kubernetes}, "+values+"}") + "\n---\n" + objects})
	code, out, errOut := runWeir(t, append([]string{"check", "migration", dir, "--skip-remote", "-o", "values"}, flags...)...)
	return code, out + errOut
}

func migrationFolder(t testing.TB, files map[string]string) string {
	dir := t.TempDir()
	for name, text := range files {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	return dir
}

func TestMigrationGivesEachFeatureItsClass(t *testing.T) {
	const native = "kubeProxyReplacement: true, k8sServiceHost: 127.0.0.1, routingMode: native, "
	admitsIngress := ciliumObject("NetworkPolicy", "endpointSelector: {}, ingress: [{fromEntities: [ingress]}]")
	for _, c := range []struct {
		values, objects string
		code            int
		want            string
	}{
		{native + "loadBalancer: {algorithm: maglev, mode: dsr}, socketLB: {hostNamespaceOnly: true}", "", 0, "lb-forwarding: direct"},
		{"bpf: {datapathMode: netkit}, enableIPv4BIGTCP: true, localRedirectPolicy: true, bandwidthManager: {bbr: true}", "", 0, "tuning: .*bpf.datapathMode"},
		{"hubble: {ui: {enabled: true}}", "", 0, "(?s)ui:\n  enabled: true.*works: hubble.ui.enabled"},
		{"", balancerService("annotations: {cilium.io/hubble-relay-configmap-checksum: a, cilium.io/hubble-ui-nginx-configmap-checksum: b}", ""), 0, "tuning: cilium.io/hubble-relay"},
		{"cni: {exclusive: false}, hostFirewall: {enabled: true}", "", 0, "exclusive: false\nhostPolicy: enforce"},
		{"", ciliumObject("LoadBalancerIPPool", "blocks: [{cidr: 192.0.2.1/24}]"), 0, "loadBalancer:\n  enabled: true"},
		{"l2announcements: {enabled: true}", ciliumObject("L2AnnouncementPolicy", ""), 0, "works: .*CiliumL2AnnouncementPolicy a"},
		{"", ciliumObject("BGPPeerConfig", "authSecretRef: router"), 0, "bgpSecrets:\n  - router"},
		{"", ciliumObject("LoadBalancerIPPool", "allowFirstLastIPs: No, blocks: [{cidr: 192.0.2.0/24}]"), 0, "works: .*CiliumLoadBalancerIPPool a"},
		{"l2announcements: {enabled: true}", ciliumObject("L2AnnouncementPolicy", "loadBalancerIPs: yes"), 0, "works: .*CiliumL2AnnouncementPolicy a"},
		{"", ciliumObject("LoadBalancerIPPool", "allowFirstLastIPs: false"), 1, "unsupported: CiliumLoadBalancerIPPool a"},
		{"", ciliumObject("BGPPeerConfig", "timers: {holdTimeSeconds: 9}"), 0, "connectRetryTimeSeconds to 120"},
		{"", ciliumObject("BGPPeerConfig", "timers: {connectRetryTimeSeconds: 120}"), 0, "two minutes"},
		{"", balancerService("annotations: {lbipam.cilium.io/sharing-permit-different-pods: 'true'}", ""), 1, "step: .*different-pods of Service api\n.*common nodes"},
		{"", balancerService("annotations: {lbipam.cilium.io/sharing-novelty: 'true'}", ""), 2, "unknown: lbipam.cilium.io/sharing-novelty"},
		{"", strings.Replace(fmt.Sprintf(ciliumRelease, "values: {preflight: {enabled: true}, agent: false}"), "cni", "preflight", 1), 0, "works: ipam.mode\n"},
		{"policyDenyResponse: icmp", "", 0, "deny-response: reject"},
		{"extraConfig: {bpf-ct-timeout-regular-any: 1h, bpf-ct-timeout-service-any: 5m}", "", 0, "udp-idle-timeout: 1h0m0s"},
		{"kubeProxyReplacement: true, k8s: {apiServerURLs: 'https://a:6443 https://b:1 https://c:6443'}", "", 0, "extraHosts:\n  - c\n  host: a\n  port: 6443"},
		{"routingMode: '', extraArgs: [], cni: {configMap: ''}, hubble: {export: {static: {enabled: false, filePath: /a}}}", "", 0, "tuning: .*hubble.export"},
		{"nodeinit: {enabled: true}, encryption: {strictMode: {enabled: true}}, tunnelPort: 0", "", 0, "tuning: .*nodeinit.enabled"},
		{"extraConfig: {datapath-plugins-state-dir: /a, enable-datapath-plugins: 'false', enable-dynamic-source-lookup-nodeport: 'false', hubble-export-file-max-backups: '5'}", "", 0, "tuning: datapath-plugins"},
		{"extraConfig: {enable-datapath-plugins: 'true'}", "", 2, "unknown: enable-datapath-plugins"},
		{"extraArgs: [--novelty]", "", 2, "unknown: extraArgs"},
		{"hubble: {export: {static: {enabled: true}}}", "", 1, "set flow-export"},
		{"encryption: {enabled: true, type: ztunnel}", "", 1, "no ztunnel"},
		{"", ciliumObject("L2AnnouncementPolicy", ""), 1, "turned off, but Weir would obey"},
		{"kubeProxyReplacement: true", "", 1, "add apiServer.host"},
		{"loadBalancer: {mode: dsr}", "", 1, "step: direct server return"},
		{"encryption: {enabled: true, type: wireguard}", "", 1, "add podCIDRs"},
		{"ingressController: {enabled: true}", "", 1, "step: ingressController"},
		{"", behindGateway + admitsIngress, 1, "(?s)ingress-pods:.*works: HTTPRoute web to default/web:80.*step: Gateway front.*spec.addresses"},
		{"", behindGateway + admitsIngress + ciliumObject("ClusterwideNetworkPolicy", "endpointSelector: {}, egress: [{}]"), 1, "step: HTTPRoute web\n.*CiliumClusterwideNetworkPolicy a"},
		{"", ciliumObject("NetworkPolicy", "endpointSelector: {}, egress: [{toCIDR: [169.254.0.0/16]}]"), 1, "Talos's DNS"},
		{"", ciliumObject("NetworkPolicy", `endpointSelector: {}, egress: [{toPorts: [{ports: [{port: "443"}], terminatingTLS: {secret: {name: s}}}]}]`), 1, "unsupported: .*\n.*terminatingTLS"},
		{"", ciliumObject("BGPAdvertisement", "advertisements: [{advertisementType: CiliumPodIPPool}]"), 1, "unsupported: CiliumBGPAdvertisement"},
		{"", ciliumObject("LocalRedirectPolicy", ""), 1, "unsupported: CiliumLocalRedirectPolicy"},
		{"eni: {enabled: true}", "", 1, "unsupported: eni.enabled"},
		{"clustermesh: {useAPIServer: true}", "", 1, "step: clustermesh"},
		{"", "{apiVersion: v1, kind: Service, metadata: {name: a, annotations: {service.cilium.io/global: 'true'}}}", 0, "works: .*service.cilium.io/global"},
		{"extraConfig: {enable-ipv4-egress-gateway: 'true'}", "", 0, "egressGateway:\n  enabled: true"},
		{"egressGateway: {enabled: true}", ciliumObject("EgressGatewayPolicy", "selectors: [], destinationCIDRs: [], egressGateway: {nodeSelector: {}}"), 0, "works: .*CiliumEgressGatewayPolicy a"},
		{"egressGateway: {enabled: true}", ciliumObject("EgressGatewayPolicy", ""), 1, "unsupported: CiliumEgressGatewayPolicy a\n.*spec.destinationCIDRs"},
		{"egressGateway: {enabled: true}, cni: {chainingMode: aws-cni}", "", 1, "no egress gateway"},
		{native + "cni: {chainingMode: aws-cni}", "", 1, "unsupported: cni.chainingMode"},
		{"", "{apiVersion: v1, kind: Namespace, metadata: {name: a, annotations: {ipam.cilium.io/ip-pool: p}}}", 1, "unsupported: ipam.cilium.io/ip-pool of Namespace a"},
		{"", "{apiVersion: v1, kind: Namespace, metadata: {name: a, annotations: {novel.cilium.io/x: p}}}", 2, "unknown: novel.cilium.io/x"},
		{"", ciliumObject("Novelty", ""), 2, "unknown: CiliumNovelty a"},
		{"novelty: {token: hunter2}", "", 2, "unknown: novelty.token"},
		{"routingMode: novel", "", 2, "unknown: routingMode"},
		{"eni: {enabled: '${ENI}'}", "", 2, "give --var"},
	} {
		t.Run(c.want, func(t *testing.T) {
			code, out := checkCilium(t, c.values, c.objects)
			require.Regexp(t, c.want, out)
			require.Equal(t, c.code, code, out)
			require.NotContains(t, out, "hunter2")
		})
	}
}

func TestMigrationNamesAnAPIServerBehindCiliumsAddress(t *testing.T) {
	const staticPods, otherPods = "selector: {component: kube-apiserver}", "selector: {app: vcluster}"
	pool := ciliumObject("LoadBalancerIPPool", "blocks: [{cidr: 192.0.2.80/28}]")
	for name, c := range map[string]struct {
		host, objects        string
		namesService, copies bool
	}{
		"only kubectl uses it":      {"127.0.0.1", pool + balancerService("", staticPods), true, true},
		"it has no selector":        {"127.0.0.1", pool + balancerService("", ""), true, true},
		"Cilium uses its address":   {"192.0.2.81", pool + balancerService("annotations: {lbipam.cilium.io/ips: 192.0.2.81}", otherPods), true, false},
		"Cilium uses its name":      {"k.example", pool + balancerService("annotations: {external-dns.alpha.kubernetes.io/hostname: k.example}", staticPods), true, false},
		"a chart makes the Service": {"192.0.2.81", pool, false, false},
		"it serves other pods":      {"127.0.0.1", pool + balancerService("", otherPods), false, true},
		"it has another class":      {"127.0.0.1", pool + balancerService("", staticPods+", loadBalancerClass: kube-vip.io/kube-vip-class"), false, true},
		"Cilium announces nothing":  {"127.0.0.1", balancerService("", staticPods), false, true},
	} {
		t.Run(name, func(t *testing.T) {
			code, out := checkCilium(t, "kubeProxyReplacement: true, k8sServiceHost: "+c.host, c.objects)
			require.Equal(t, c.namesService, strings.Contains(out, "step: Service api\n"), out)
			require.Equal(t, c.copies, strings.Contains(out, "host: "+c.host), out)
			require.Equal(t, c.copies && !c.namesService, code == 0, out)
		})
	}
}

func TestMigrationNamesAHostPolicyThatClosesTheSpeakersPort(t *testing.T) {
	const both = "l2announcements: {enabled: true}, hostFirewall: {enabled: true}"
	allowing := func(port string) string {
		return ciliumObject("ClusterwideNetworkPolicy", "nodeSelector: {}, ingress: [{fromEntities: [cluster], toPorts: [{ports: [{port: '"+port+"'}]}]}]")
	}

	code, out := checkCilium(t, both, allowing("6443"))
	require.Regexp(t, "step: CiliumClusterwideNetworkPolicy a\n.*7947", out)
	require.Equal(t, 1, code)

	for values, port := range map[string]string{both: "7947", "hostFirewall: {enabled: true}": "6443", "l2announcements: {enabled: true}": "6443"} {
		code, out := checkCilium(t, values, allowing(port))
		require.Zero(t, code, out)
	}
}

func TestMigrationAcceptsOnlyUnknownNames(t *testing.T) {
	const values = "novelty: {a: 1, b: 2}, typo: 3"
	objects := ciliumObject("Novelty", "") + balancerService("annotations: {novel.cilium.io/x: p}", "")

	code, out := checkCilium(t, values, objects, "--accept=novelty.*,typo,CiliumNovelty", "--accept=novel.cilium.io/x")
	require.Contains(t, out, "not seen: the meaning of the accepted names novelty.a, novelty.b, typo, CiliumNovelty, novel.cilium.io/x")
	require.Zero(t, code, out)

	code, out = checkCilium(t, values, "", "--accept=novelty,typo")
	require.Regexp(t, "unknown: novelty.a, novelty.b\n.*--accept NAME", out)
	require.Equal(t, 2, code)

	for values, want := range map[string]int{"eni: {enabled: true}": 1, "eni: {enabled: '${ENI}'}": 2} {
		code, out = checkCilium(t, values, "", "--accept=eni.enabled")
		require.Equal(t, want, code, out)
	}
}

func TestMigrationsAdviceAboutAPluginKeepsCilium(t *testing.T) {
	dir := migrationFolder(t, map[string]string{
		"app.yaml": "{apiVersion: argoproj.io/v1alpha1, kind: Application, metadata: {name: a}, spec: {source: {repoURL: 'https://git.example/r', path: cni, plugin: {}}}}",
	})
	require.NoError(t, os.Rename(migrationFolder(t, map[string]string{
		"Chart.yaml":  "{apiVersion: v2, name: a, version: 1.0.0, dependencies: [{name: cilium, version: 1.20.0, repository: 'https://charts.example'}]}",
		"values.yaml": "cilium: {ipam: {mode: kubernetes}}",
	}), filepath.Join(dir, "cni")))
	t.Chdir(dir)

	code, out, _ := runWeir(t, "check", "migration", "--skip-remote")
	require.Equal(t, 2, code, out)
	require.Contains(t, out, "give --accept app.yaml")
	require.NotContains(t, out, "--exclude")

	code, out, _ = runWeir(t, "check", "migration", "--skip-remote", "--accept", "app.yaml")
	require.Regexp(t, "(?s)works: ipam.mode.*not seen: app.yaml: the plugin", out)
	require.Zero(t, code, out)
}

func TestMigrationFindsTheSettingsWhereverTheyAreDeployed(t *testing.T) {
	const eni = "ipam: {mode: eni}"
	for name, files := range map[string]map[string]string{
		"kustomize": {"kustomization.yaml": "helmCharts: [{name: cilium, repo: 'https://charts.example', valuesFile: v.yaml}]", "v.yaml": eni},
		"Argo CD":   {"a.yaml": "{apiVersion: argoproj.io/v1alpha1, kind: Application, metadata: {name: a}, spec: {source: {chart: cilium, helm: {valuesObject: {" + eni + "}}}}}"},
		"Flux": {"a.yaml": fmt.Sprintf(ciliumRelease, "valuesFrom: [{kind: ConfigMap, name: v}]"),
			"b.yaml": "{apiVersion: v1, kind: ConfigMap, metadata: {name: v}, data: {values.yaml: '" + eni + "'}}"},
		"a dependency": {"Chart.yaml": "{apiVersion: v2, name: a, version: 1.0.0, dependencies: [{name: cilium, version: 1.18.0, repository: 'https://charts.example'}]}", "values.yaml": "cilium: {" + eni + "}"},
		"rendered":     {"a.yaml": "{apiVersion: v1, kind: ConfigMap, metadata: {name: cilium-config}, data: {ipam: eni}}"},
	} {
		code, out, errOut := runWeir(t, "check", "migration", migrationFolder(t, files), "--skip-remote")
		require.Contains(t, out+errOut, "unsupported: ipam", name)
		require.Equal(t, 1, code, out)
	}
}

func TestMigrationHasNoVerdictOnUnreadInput(t *testing.T) {
	for want, text := range map[string]string{
		"give --cilium-values":                 behindGateway,
		"give --skip-remote":                   fmt.Sprintf(ciliumRelease, ""),
		"in Secret v are missing or encrypted": fmt.Sprintf(ciliumRelease, "valuesFrom: [{kind: Secret, name: v}]"),
		"not readable as YAML":                 "apiVersion: [",
	} {
		code, out, errOut := runWeir(t, "check", "migration", migrationFolder(t, map[string]string{"a.yaml": text}))
		require.Contains(t, out+errOut, want)
		require.Equal(t, 2, code)
	}
}

func TestTheEntityIngressMatchesOnlyTheNamedPods(t *testing.T) {
	const pod, flag = "---\n{apiVersion: v1, kind: Pod, metadata: {name: gw, namespace: %s, labels: {app: gw}}, spec: {containers: [{name: c, image: i}]}}\n", "--ingress-pods=edge/app=gw"
	dir := migrationFolder(t, map[string]string{"a.yaml": behindGateway + fmt.Sprintf(pod+pod, "edge", "tenant") +
		ciliumObject("NetworkPolicy", "endpointSelector: {}, ingress: [{fromEntities: [ingress]}], egress: [{toEntities: [all]}], egressDeny: [{toEntities: [ingress]}]")})
	for _, c := range []struct {
		from, to, flag string
		code           int
		want           string
	}{
		{"edge/gw", "web", flag, 0, "with ingress-pods"}, {"web", "edge/gw", flag, 1, "with ingress-pods"},
		{"tenant/gw", "web", flag, 1, ""}, {"web", "tenant/gw", flag, 0, ""},
		{"edge/gw", "web", "--ingress-pods=", 1, ""}, {"edge/gw", "web", "--ingress-pods=app=gw", 2, "NAMESPACE/KEY=VALUE"},
	} {
		code, out, errOut := runWeir(t, "policy", "explain", "-f", dir, c.from, c.to, "80", c.flag)
		require.Equal(t, c.code, code, out+errOut)
		require.Contains(t, out+errOut, c.want)
	}
	_, out, _ := runWeir(t, "policy", "lint", dir)
	require.Regexp(t, "WL116.*ingress-pods", out)
	_, out, _ = runWeir(t, "policy", "lint", dir, flag)
	require.NotRegexp(t, "WL116|WL20[34]", out)
	for _, args := range [][]string{{"policy", "init", dir, flag}, {"policy", "explain", "-f", dir, "edge/gw", "web", "80"}} {
		code, out, errOut := runWeir(t, args...)
		require.Zero(t, code, "the settings keep the flag: %s", out+errOut)
	}
	require.NoError(t, os.WriteFile(filepath.Join(dir, ".weir.yaml"), []byte("ingress-pods: app=gw"), 0o600))
	_, out, errOut := runWeir(t, "policy", "lint", dir)
	require.Contains(t, out+errOut, "NAMESPACE/KEY=VALUE")
	subject := ciliumObject("ClusterwideNetworkPolicy", "endpointSelector: {matchExpressions: [{key: 'reserved:ingress', operator: Exists}]}, egress: [{toEntities: [cluster]}]")
	_, out, _ = runWeir(t, "policy", "lint", migrationFolder(t, map[string]string{"a.yaml": subject}), flag)
	require.Contains(t, out, "reserved:ingress stands for")
}
