package cmd

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/weirnet/weir/api/v1/gen"
)

const apiExample = "../../examples/api"

// editedAPI returns a copy of the example in whose policies a text is replaced.
func editedAPI(t *testing.T, old, now string) string {
	dir := t.TempDir()
	require.NoError(t, os.CopyFS(dir, os.DirFS(apiExample)))
	text, err := os.ReadFile(filepath.Join(dir, "policies.yaml"))
	require.NoError(t, err)
	require.Contains(t, string(text), old)
	write(t, filepath.Join(dir, "policies.yaml"), strings.Replace(string(text), old, now, 1))
	return dir
}

func TestOfflineCommandsKnowRequestsAndNames(t *testing.T) {
	for _, c := range []struct {
		args, want string
		code       int
	}{
		{"test DIR", " 0 failed", exitOK},
		{"lint DIR", "0 findings", exitOK},
		{"table DIR --pod web --to api", `shop/web +R\n(?s).*R means that only some`, exitOK},
		{"table DIR --pod api --to world", `fqdn:pay.example.com:443/TCP.*\nshop/api +\. +E +E`, exitOK},
		{"table DIR -o dot", `"shop/web" -> "shop/api" .label="8080/TCP R"`, exitOK},
		{"explain -f DIR web api http", "allow as far as the HTTP rules say", exitOK},
		{"explain -f DIR web api http --http /admin", `no HTTP rule matches\n +allowed: GET /products/.*ingress.0..toPorts.0. .*policies.yaml:16`, exitNo},
		{"explain -f DIR web api http --http /admin -o table", "decides +deny.*no HTTP rule matches", exitNo},
		{"explain -f DIR web api http --http /products/..%2Fadmin", "in different ways, and no rule allows /admin", exitNo},
		{"explain -f DIR web api http --http /products/a%2Fb", "allow in the HTTP proxy", exitOK},
		{"explain -f DIR web api http --dns a.test", "accepts only HTTP", exitNo},
		{"explain -f DIR web api http --http admin", "is not an HTTP request", exitFailed},
		{"explain -f DIR api PAY.example.com:443", "counts as pay.example.com after a lookup", exitOK},
		{"explain -f DIR api ads.example.com 443", "default deny", exitNo},
	} {
		code, out, errOut := runWeir(t, strings.Fields("policy "+strings.Replace(c.args, "DIR", apiExample, 1))...)
		assert.Equal(t, c.code, code, c.args)
		assert.Regexp(t, c.want, out+errOut, c.args)
	}
}

func TestDiffShowsEveryEditOfRequestsAndNames(t *testing.T) {
	for _, c := range [][3]string{
		{"/products/.*", "/.*", `(?s)shop/web -> shop/api 8080/TCP: limited becomes differently limited.*HTTP GET /\.\* on http/TCP added.*newly allowed inside`},
		{"              - method: GET\n                path: /products/.*\n", "", "(?s)limited becomes more limited.*1 newly denied"},
		{"app: admin", "app: web", "shop/web -> shop/api 8080/TCP: limited becomes allow"},
		{"X-Customer", "X-Other", "differently limited"},
		{`"*.example.com"`, `"**.example.com"`, "shop/api -> shop/dns 53/TCP, 53/UDP: limited becomes"},
		{"matchName: pay.example.com", `matchPattern: "*.example.com"`, `(?s)shop/api -> fqdn:\*.example.com 443/TCP: deny becomes allow.*2 changes: 1 newly allowed to outside`},
		{`"443"`, `"8443"`, "fqdn:pay.example.com 443/TCP: allow becomes deny"},
		{"name: api-in", "name: renamed", "^nothing differs"},
	} {
		_, out, errOut := runWeir(t, "policy", "diff", apiExample, editedAPI(t, c[0], c[1]))
		assert.Regexp(t, c[2], out+errOut, c[1])
	}
}

func TestIngressJudgesTheHeadersThatEgressHasSet(t *testing.T) {
	dir := editedAPI(t, "---\n", `---
apiVersion: cilium.io/v2
kind: CiliumNetworkPolicy
metadata: {name: web, namespace: shop}
spec:
  endpointSelector: {matchLabels: {app: web}}
  egress: [{toPorts: [{ports: [{port: http, protocol: TCP}], rules: {http: [{headerMatches: [{name: x-customer, value: guest, mismatch: ADD}]}]}}]}]
---
`)
	code, out, errOut := runWeir(t, "policy", "explain", "-f", dir, "web", "api", "http", "--http", "POST /orders")
	require.Equal(t, exitOK, code, out+errOut)
	require.Contains(t, out, "header x-customer does not match: ADD")
}

func TestSuggestAllowsTheRecordedRequestsAndNames(t *testing.T) {
	request := func(e gen.Event, v gen.Verdict, r gen.FlowRequest) gen.Event {
		e.Type, e.Verdict, e.L7 = gen.EventL7, v, r
		return e
	}
	web, admin := shopFlow(gen.DirectionIngress, "shop/web", "shop/api", "TCP", 8080), shopFlow(gen.DirectionIngress, "shop/admin", "shop/api", "TCP", 8080)
	admin.Source.Port++
	audited := web
	audited.Outcome = "audit"
	flows := filepath.Join(t.TempDir(), "flows.jsonl")
	write(t, flows, string(suggestInput(t, web, admin, shopFlow(gen.DirectionEgress, "shop/api", "", "TCP", 443),
		request(web, gen.VerdictAllow, gen.FlowRequest{Method: "GET", Path: "/a.txt"}),
		request(web, gen.VerdictDeny, gen.FlowRequest{Method: "GET", Path: "/secret"}),
		request(audited, gen.VerdictDeny, gen.FlowRequest{Method: "GET", Path: "/audited"}),
		request(admin, gen.VerdictDeny, gen.FlowRequest{Method: "GET", Path: "/secret"}),
		request(shopFlow(gen.DirectionEgress, "shop/api", "shop/dns", "UDP", 53), gen.VerdictAllow, gen.FlowRequest{Query: "a.test.", Addresses: []string{"203.0.113.7"}}))))
	code, policies, errOut := runWeir(t, "policy", "suggest", flows)
	require.Equal(t, exitOK, code, errOut)
	dir := editedAPI(t, "", "")
	write(t, filepath.Join(dir, "policies.yaml"), policies)
	for question, want := range map[string]int{
		"web api 8080 --http /a.txt?q": exitOK, "web api 8080 --http /a-txt": exitNo, "web api 8080 --http /secret": exitNo, "admin api 8080": exitNo,
		"web api 8080 --http /audited": exitOK,
		"api dns 53/UDP --dns a.test":  exitOK, "api dns 53/UDP --dns b.test": exitNo, "api a.test 443": exitOK, "api 203.0.113.7 443": exitNo,
	} {
		code, out, errOut := runWeir(t, append([]string{"policy", "explain", "-f", dir}, strings.Fields(question)...)...)
		assert.Equal(t, want, code, "%s: %s%s%s", question, out, errOut, policies)
	}
}

func TestAnExternalNameServiceIsJudgedByItsDNSName(t *testing.T) {
	dir := editedAPI(t, "---\n", `---
{apiVersion: v1, kind: Service, metadata: {name: pay, namespace: shop}, spec: {type: ExternalName, externalName: pay.example.com, ports: [{port: 443}]}}
---
`)
	code, out, errOut := runWeir(t, "policy", "explain", "-f", dir, "api", "svc:pay")
	require.Equal(t, exitOK, code, out+errOut)
	_, out, _ = runWeir(t, "policy", "table", dir, "--to", "svc:pay")
	require.Regexp(t, `shop/api +\.\n`, out)
}
