package cmd

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1/gen"
)

const (
	tlsRule     = `{toPorts: [{ports: [{port: "443"}], serverNames: ["*.a.test"]}]}`
	anyLookup   = `{toEndpoints: [{}], toPorts: [{ports: [{port: "53"}], rules: {dns: [{matchPattern: "*"}]}}]}`
	httpsAsHTTP = `{toPorts: [{ports: [{port: "443", protocol: TCP}], rules: {http: [{}]}}]}`
)

// tlsFolder returns the example with only these rules, for all its pods.
func tlsFolder(t *testing.T, egress, ingress string) string {
	dir := editedAPI(t, "", "")
	write(t, filepath.Join(dir, "policies.yaml"), fmt.Sprintf(`apiVersion: cilium.io/v2
kind: CiliumNetworkPolicy
metadata: {name: tls, namespace: shop, annotations: {weir.dev/encrypted-client-hello: deny}}
spec: {endpointSelector: {}, egress: [%s], ingress: [%s]}
`, egress, ingress))
	return dir
}

func TestExplainJudgesServerNames(t *testing.T) {
	tied := tlsRule + "," + anyLookup
	port := func(text string) string { return strings.Replace(tlsRule, `{port: "443"}]`, text, 1) }
	for _, c := range [][4]string{
		{tied, "", "api x.a.test 443 --server-name X.a.test", "allow in the TLS proxy"},
		{tied, "", "api web 443 --server-name x.a.test", "allow in the TLS proxy"},
		{tied, "", "api b.test 443 --server-name x.a.test", "no trusted DNS answer"},
		{tlsRule, "", "api b.test 443 --server-name x.a.test", "allow in the TLS proxy"},
		{tied, "", "api x.a.test 443 --server-name a.test", "no rule allows this server name"},
		{tied, "", "api x.a.test 443 --server-name -", "sent no server name"},
		{tied, "", "api x.a.test 443 --server-name x.a.test --ech", "denies encrypted"},
		{tied, "", "api x.a.test 443 --http /", "accepts only TLS"},
		{tied, "", "api x.a.test 443/UDP", "default deny"},
		{tied, "", "api web 443 --server-name *.test", "is not a server name"},
		{port(`{port: "0"}]`), "", "api web 7 --server-name x.a.test", "allow in the TLS proxy"},
		{port(`{port: "1", endPort: 9, protocol: ANY}], rules: {http: []}`), "", "api web 7 --server-name x.a.test", "allow in the TLS proxy"},
		{"", port(`{port: http}], rules: {}`), "web api http --server-name b.test", "ingress of shop/api: deny in the TLS proxy"},
		{"", tlsRule + "," + httpsAsHTTP, "web api 443", "deny by a conflict"},
		{"", tlsRule + "," + httpsAsHTTP, "node api 443", "443/TCP: allow"},
		{tlsRule, httpsAsHTTP, "web api 443 --server-name x.a.test", "(?s): deny.*accepts only HTTP.*no traffic matches both"},
	} {
		_, out, errOut := runWeir(t, append([]string{"policy", "explain", "-f", tlsFolder(t, c[0], c[1])}, strings.Fields(c[2])...)...)
		assert.Regexp(t, c[3], out+errOut, c)
	}
}

func TestPolicyTestsExpectServerNames(t *testing.T) {
	dir := tlsFolder(t, tlsRule+","+anyLookup, "")
	write(t, filepath.Join(dir, "api_test.yaml"), `apiVersion: weir.net/v1
kind: PolicyTest
metadata: {name: tls}
names: [{name: x.a.test, addresses: [192.0.2.1]}]
expect:
- {from: api, to: x.a.test, port: 443, serverName: x.a.test, verdict: allow}
- {from: api, to: x.a.test, port: 443, serverName: x.a.test, ech: true, verdict: deny}
- {from: api, to: 192.0.2.2, port: 443, serverName: x.a.test, verdict: deny}
`)
	for _, command := range []string{"test", "fmt", "test"} {
		code, out, errOut := runWeir(t, "policy", command, dir)
		require.Equal(t, exitOK, code, out+errOut)
	}
}

func TestDiffShowsChangedServerNamesAndALostDNSRule(t *testing.T) {
	_, out, _ := runWeir(t, "policy", "diff", tlsFolder(t, tlsRule, ""), tlsFolder(t, strings.Replace(tlsRule, "*", "**", 1), ""))
	assert.Regexp(t, `(?s)443/TCP: limited becomes differently limited.*TLS \*\*.a.test without ECH on 443/TCP added`, out)
	_, out, _ = runWeir(t, "policy", "diff", tlsFolder(t, tlsRule+","+anyLookup, ""), tlsFolder(t, tlsRule, ""))
	assert.Contains(t, out, "newly allowed to outside")
	assert.NotContains(t, out, "newly allowed inside")
}

func TestRecordedServerNamesAreSuggestedAndReplayed(t *testing.T) {
	e := shopFlow(gen.DirectionEgress, "shop/api", "", "TCP", 443)
	e.Type, e.L7 = gen.EventL7, gen.FlowRequest{Protocol: "TLS", ServerName: "b.test"}
	flows, dir := filepath.Join(t.TempDir(), "flows.jsonl"), editedAPI(t, "", "")
	write(t, flows, string(suggestInput(t, e)))
	_, policies, _ := runWeir(t, "policy", "suggest", flows)
	require.Regexp(t, `serverNames:\s+- b.test`, policies)
	write(t, filepath.Join(dir, "policies.yaml"), policies)
	_, out, errOut := runWeir(t, "policy", "diff", "--replay", flows, dir, tlsFolder(t, tlsRule, ""))
	require.Regexp(t, "(?s)TLS b.test.*no rule allows this server name", out+errOut)
}

func TestLintOfServerNamesAndSearchDomains(t *testing.T) {
	const coreDNS = `toEndpoints: [{matchLabels: {"k8s:io.kubernetes.pod.namespace": kube-system, k8s-app: kube-dns}}]`
	lookup := func(peer, patterns string) string {
		return `{` + peer + `, toPorts: [{ports: [{port: "53"}], rules: {dns: [{matchPattern: "` + strings.ReplaceAll(patterns, " ", `"}, {matchPattern: "`) + `"}]}}]}`
	}
	tied := tlsRule + "," + anyLookup
	for _, c := range [][3]string{
		{tied, tlsRule, ""},
		{tlsRule, "", "WL507"},
		{"{toEndpoints: [{}], " + tlsRule[1:], "", ""},
		{tlsRule + "," + lookup("toEndpoints: [{}]", "b.test"), "", "WL503"},
		{tied + `, {toEntities: [world], toPorts: [{ports: [{port: "443", protocol: UDP}]}]}`, "", "WL508"},
		{tied + `, {toPorts: [{ports: [{port: "443"}]}]}`, "", "WL502"},
		{tied, httpsAsHTTP, "WL501"},
		{"", tlsRule + "," + httpsAsHTTP, "WL501"},
		{lookup(coreDNS, "*.x.test"), "", "WL509"},
		{lookup(coreDNS, "*.x.test *.*.svc.cluster.local"), "", ""},
		{lookup("toServices: [{k8sService: {serviceName: other}}]", "*.x.test"), "", ""},
		{lookup(coreDNS, "*"), "", ""},
		{lookup(coreDNS, "*.x.test") + "," + lookup(coreDNS, "**.cluster.local"), "", ""},
		{lookup(coreDNS, "x.test x.test.shop.svc.cluster.local x.test.svc.cluster.local x.test.cluster.local"), "", ""},
		{lookup(coreDNS, "x.test x.test.*.*.*.* x.test.*.*.* x.test.*.*"), "", ""},
		{lookup(coreDNS, "*.x.test **.cluster.example"), "", ""},
		{lookup(coreDNS, "db.shop.svc.cluster.local a.b.c.d.x.test"), "", ""},
		{lookup("toCIDR: [192.0.2.53/32]", "*.x.test"), "", ""},
	} {
		_, out, errOut := runWeir(t, "policy", "lint", tlsFolder(t, c[0], c[1]))
		assert.Equal(t, c[2], strings.Join(regexp.MustCompile(`WL[05]\d\d`).FindAllString(out, -1), " "), "%s: %s%s", c, out, errOut)
	}
}

func TestAFlowLineHasThePathThePolicyAndTheProxysReason(t *testing.T) {
	e := gen.Event{Type: gen.EventL7, Proto: "TCP", Direction: gen.DirectionEgress, Reason: "invalid-packet", Rule: gen.Rule{Text: "the policy"},
		L7: gen.FlowRequest{Protocol: "HTTP/1.1", Method: "GET", Host: "h", Path: "/a%2Fb", Status: 400, Reason: "the sentence"}}
	require.Contains(t, flowLine(e, false), "GET h/a%2Fb 400 egress denied (the sentence): the policy")
}
