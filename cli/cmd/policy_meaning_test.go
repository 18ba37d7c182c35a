package cmd

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func admitsBlock(block string) string {
	return dbPolicy("ingress: [{from: [{ipBlock: {cidr: " + block + "}}], ports: [{port: 5432}]}]")
}

func TestLintAndMigrationNameEachBlockThatContainsPods(t *testing.T) {
	const (
		node = "{apiVersion: v1, kind: Node, metadata: {name: n1}, spec: {podCIDRs: [10.32.1.0/24, 'fd00:32::/64']}}\n---\n"
		pod  = "{apiVersion: v1, kind: Pod, metadata: {name: guest}, spec: {containers: []}, status: {podIPs: [{ip: 10.32.1.7}, {ip: 'fd00:32::7'}]}}\n---\n"
	)
	for block, hasPods := range map[string]bool{
		"10.0.0.0/8":                          true,
		"10.32.1.0/28":                        true,
		"'fc00::/7'":                          true,
		"0.0.0.0/0, except: [192.168.0.0/16]": true,
		"10.0.0.0/8, except: [10.32.0.0/16]":  false,
		"'::/0', except: ['fd00:32::/48']":    false,
		"172.16.0.0/12":                       false,
	} {
		for _, known := range []string{node, pod} {
			objects := known + webAndDB + admitsBlock(block)
			inRepository(t, "a.yaml", objects)
			require.Equal(t, hasPods, strings.Contains(policySays(t, "lint a.yaml", exitOK), "WL117"), "%s beside %s", block, known)

			code, out := checkCilium(t, "", objects)
			require.Equal(t, hasPods, code == exitNo, "%s: %s", block, out)
			require.Equal(t, hasPods, strings.Contains(out, "step: NetworkPolicy db\n"), out)
			require.Equal(t, !hasPods, strings.Contains(out, "works: ipam.mode, NetworkPolicy db\n"), out)
		}
	}
}

func TestMigrationFindsThePodRangesOfARepository(t *testing.T) {
	const step = "an ipBlock contains addresses of pods"
	office := admitsBlock("10.0.0.0/8")

	code, out := checkCilium(t, "", office)
	require.Equal(t, exitOK, code, out)
	require.Contains(t, out, "not seen: whether the ipBlocks of NetworkPolicy db contain")

	_, out = checkCilium(t, "", office, "--pod-cidr", "10.32.0.0/16")
	require.Contains(t, out, step)
	_, out = checkCilium(t, "ipv4NativeRoutingCIDR: 10.32.0.0/16", office)
	require.Contains(t, out, step)
	_, out = checkCilium(t, "", admitsBlock("0.0.0.0/0"))
	require.Contains(t, out, step)

	confirmed := strings.Replace(office, "{name: db}", "{name: db, annotations: {weir/lint-ignore: WL117}}", 1)
	code, out = checkCilium(t, "", confirmed, "--pod-cidr", "10.32.0.0/16")
	require.Equal(t, exitOK, code, out)

	for pool, hasPods := range map[string]bool{"": true, "cluster-pool-ipv4-cidr: 172.20.0.0/16": false} {
		config := "{apiVersion: v1, kind: ConfigMap, metadata: {name: cilium-config}, data: {ipam: cluster-pool, " + pool + "}}\n---\n"
		_, out, _ := runWeir(t, "check", "migration", migrationFolder(t, map[string]string{"a.yaml": config + office}))
		require.Equal(t, hasPods, strings.Contains(out, step), out)
	}
}

func TestMigrationNamesADefaultDenyThatCiliumIgnores(t *testing.T) {
	code, out := checkCilium(t, "", webPolicy("enableDefaultDeny: {ingress: true, egress: true}, ingress: [{}]"))
	require.Equal(t, exitNo, code, out)
	require.Contains(t, out, "Cilium ignores enableDefaultDeny.egress without rules for egress")
	require.NotContains(t, out, "enableDefaultDeny.ingress")
}

func TestOfflineChecksNameAResolverWhoseAnswersDoNotCount(t *testing.T) {
	const lookups = "toPorts: [{ports: [{port: '53'}], rules: {dns: [{matchPattern: '*'}]}}]"
	for peer, c := range map[string]struct {
		finding string
		code    int
	}{
		"toEntities: [world],":       {"WL511 unnamed-resolver:", exitNo},
		"toCIDR: ['::/0'],":          {"WL511 unnamed-resolver:", exitNo},
		"":                           {"WL511 unnamed-resolver (note)", exitOK},
		"toEntities: [all],":         {"WL511 unnamed-resolver (note)", exitOK},
		"toCIDR: [192.0.2.53/32],":   {"", exitOK},
		"toEntities: [cluster],":     {"", exitOK},
		"toEntities: [host, world],": {"", exitOK},
	} {
		t.Run(peer, func(t *testing.T) {
			objects := webAndDB + webPolicy("egress: [{"+peer+lookups+"}, {toFQDNs: [{matchName: pay.example.com}]}]")
			inRepository(t, "a.yaml", objects)
			isOpen := c.finding != ""

			out := policySays(t, "lint a.yaml", c.code, c.finding)
			require.Equal(t, isOpen, strings.Contains(out, "WL511"), out)
			out = policySays(t, "explain -f a.yaml web pay.example.com 443", exitOK)
			require.Equal(t, isOpen, strings.Contains(out, "this holds only if the pod's resolver"), out)

			code, out := checkCilium(t, "", objects)
			require.Equal(t, c.code, code, out)
			require.Equal(t, isOpen, strings.Contains(out, "outside resolver"), out)
		})
	}
}

func TestADNSRuleThatExcludesOtherPodsCounts(t *testing.T) {
	const dns = `{apiVersion: cilium.io/v2, kind: CiliumClusterwideNetworkPolicy, metadata: {name: dns}, spec: {
 endpointSelector: {matchExpressions: [{key: role, operator: NotIn, values: [resolver]}]},
 egress: [{toEntities: [cluster], toPorts: [{ports: [{port: "53"}], rules: {dns: [{matchPattern: "*"}]}}]}]}}`
	objects := webPolicy("egress: [{toFQDNs: [{matchName: pay.example.com}]}]") + dns

	inRepository(t, "a.yaml", objects, "excluded.yaml", strings.Replace(appNamed("web"), "app: web", "app: web, role: resolver", 1)+objects)
	require.NotContains(t, policySays(t, "lint a.yaml", exitOK), "WL503")
	policySays(t, "lint excluded.yaml", exitNo, "WL503")
}

func TestValidateTakesTheServiceOfTheAPIServerForPresent(t *testing.T) {
	for service, isMissing := range map[string]bool{"kubernetes": false, "cache": true} {
		inRepository(t, "a.yaml", webPolicy("egress: [{toServices: [{k8sService: {serviceName: "+service+", namespace: default}}]}]"))
		out := policySays(t, "validate a.yaml", exitOK)
		require.Equal(t, isMissing, strings.Contains(out, "there is no Service"), out)
	}
}

func TestLintDoesNotOfferAPortNameInPlaceOfItself(t *testing.T) {
	const exporter = "{apiVersion: v1, kind: Pod, metadata: {name: exporter}, spec: {containers: [{name: c, ports: [{name: metrics, containerPort: 9100}]}]}}\n---\n"
	inRepository(t, "a.yaml", exporter+webAndDB+dbPolicy("ingress: [{from: [{podSelector: {}}], ports: [{port: metrics}]}]"))
	out := policySays(t, "lint a.yaml", exitNo, "WL205", "only other pods have it, such as default/exporter")
	require.NotContains(t, out, "did you mean")
}
