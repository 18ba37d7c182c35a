package cmd

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

const (
	egressPods = `{apiVersion: v1, kind: Pod, metadata: {name: billing, labels: {app: billing}}, spec: {containers: [{name: c, image: i}]}}
---
{apiVersion: v1, kind: Pod, metadata: {name: web, labels: {app: web}}, spec: {containers: [{name: c, image: i}]}}
`
	egressNodes = `{apiVersion: v1, kind: Node, metadata: {name: n1, labels: {role: spare}}, status: {addresses: [{type: InternalIP, address: 203.0.113.201}]}}
---
{apiVersion: v1, kind: Node, metadata: {name: n2, labels: {role: egress}}, status: {addresses: [{type: InternalIP, address: 203.0.113.202}]}}
`
	bankPolicy = `apiVersion: cilium.io/v2
kind: CiliumEgressGatewayPolicy
metadata: {name: bank}
spec:
  selectors: [{podSelector: {matchLabels: {app: billing}}}]
  destinationCIDRs: [203.0.113.0/24]
  egressGateway: {nodeSelector: {matchLabels: {role: egress}}, egressIP: 198.51.100.80}
`
)

// egressFolder has the policy bank, in whose text some parts are replaced.
func egressFolder(t *testing.T, nodes string, replacements ...string) string {
	files := map[string]string{"pods.yaml": egressPods, "bank.yaml": strings.NewReplacer(replacements...).Replace(bankPolicy)}
	if nodes != "" {
		files["nodes.yaml"] = nodes
	}
	return migrationFolder(t, files)
}

func TestExplainNamesTheEgressGateway(t *testing.T) {
	explain := func(dir, from, to string) string {
		code, out, errOut := runWeir(t, "policy", "explain", "-f", dir, from, to, "443")
		assert.Zero(t, code, errOut)
		return out
	}

	dir := egressFolder(t, egressNodes)
	assert.Contains(t, explain(dir, "billing", "203.0.113.10"), "it leaves by n2 as 198.51.100.80 (CiliumEgressGatewayPolicy bank)")
	assert.Regexp(t, `(?s)-> 203.0.113.0/24 443.*leaves by n2`, explain(dir, "billing", "world"))
	assert.NotContains(t, explain(dir, "billing", "192.0.2.10"), "leaves")
	assert.NotContains(t, explain(dir, "billing", "203.0.113.201"), "leaves", "a node is inside the cluster")
	assert.NotContains(t, explain(dir, "web", "203.0.113.10"), "leaves")

	assert.Contains(t, explain(egressFolder(t, ""), "billing", "203.0.113.10"), "leaves by a node with role=egress as 198.51.100.80")
	assert.Contains(t, explain(egressFolder(t, egressNodes, "role: egress", "role: none"), "billing", "203.0.113.10"), "it is dropped, because no node matches")

	peer := egressFolder(t, egressNodes, "100.80", "100.90")
	for from, want := range map[string]string{"billing": "by n2 as 198.51.100.80", "billing@west": "by n2@west as 198.51.100.90"} {
		_, out, errOut := runWeir(t, "policy", "explain", "-f", egressFolder(t, strings.ReplaceAll(egressNodes, "113.20", "113.10")),
			"--peer", "west="+peer, "--known-as", "east", from, "203.0.113.10", "443")
		assert.Contains(t, out, want, errOut)
	}
}

func TestDiffAndGateReportAChangedEgressGateway(t *testing.T) {
	for _, c := range []struct {
		name, old, new, want string
		opens                bool
	}{
		{
			name: "another address", old: "100.80", new: "100.81", opens: true,
			want: `default/billing -> 203.0.113.0/24 now leaves by n2 as 198.51.100.81 .*\n +before: leaves by n2 as 198.51.100.80`,
		},
		{
			name: "another pod", old: "app: billing", new: "app: web", opens: true,
			want: `default/billing -> 203.0.113.0/24 now leaves without a gateway\n.*\ndefault/web -> 203.0.113.0/24 now leaves by n2`,
		},
		{
			name: "a pod that is not in the input", old: "billing}}}", new: "billing}}}, {podSelector: {matchLabels: {app: other}}}", opens: true,
			want: `CiliumEgressGatewayPolicy bank \(.*\) changes, but`,
		},
		{name: "another node", old: "role: egress", new: "role: spare", want: `now leaves by n1 as 198.51.100.80`},
		{name: "fewer destinations", old: "113.0/24", new: "113.0/25", want: `203.0.113.0/24 except 203.0.113.0/25 now leaves without a gateway`, opens: true},
		{name: "no node", old: "role: egress", new: "role: none", want: `now is dropped, because no node matches`},
		{
			name: "a new pod", old: "80}\n", new: "80}\n---\n{apiVersion: v1, kind: Pod, metadata: {name: new, labels: {app: billing}}}", opens: true,
			want: `^  2 changes: .*\ndefault/new -> 203.0.113.0/24 now leaves by n2`,
		},
		{name: "another name", old: "name: bank", new: "name: partner", want: `^nothing differs`},
	} {
		t.Run(c.name, func(t *testing.T) {
			old, now := egressFolder(t, egressNodes), egressFolder(t, egressNodes, c.old, c.new)
			code, out, errOut := runWeir(t, "policy", "diff", old, now)
			assert.Regexp(t, c.want, out, errOut)
			assert.Equal(t, strings.HasPrefix(out, "nothing"), code == 0)

			code, out, errOut = runWeir(t, "policy", "ci", old, now, "--fail-on-diff", "opens", "-o", "json")
			assert.Equal(t, c.opens, strings.Contains(out, `"mayOpen": true`), out+errOut)
			assert.Equal(t, c.opens, code == 1, out)
		})
	}
}

func TestValidateAndLintReadEgressPolicies(t *testing.T) {
	for _, c := range []struct{ command, old, new, want string }{
		{command: "validate", old: "100.80", new: "100.800", want: `bank.yaml:7: spec.egressGateway.egressIP: "198.51.100.800" is not an address`},
		{command: "lint", old: "app: billing", new: "app: biling", want: "bank.yaml:5: WL202"},
		{command: "lint", old: "  destination", new: "  excludedCIDRs: [192.0.2.0/24]\n  destination", want: "bank.yaml:6: WL115"},
		{command: "lint", old: "billing}}}", new: "billing}}}, {podSelector: {}, nodeSelector: {matchLabels: {a: b}}}", want: "bank.yaml:5: WL115"},
	} {
		code, out, errOut := runWeir(t, "policy", c.command, egressFolder(t, egressNodes))
		assert.Zero(t, code, out+errOut)

		code, out, errOut = runWeir(t, "policy", c.command, egressFolder(t, egressNodes, c.old, c.new))
		assert.Equal(t, 1, code)
		assert.Contains(t, out+errOut, c.want)
	}

	code, out, errOut := runWeir(t, "policy", "validate", egressFolder(t, "", "100.80", "100.800"), "--skip-kind", "CiliumEgressGatewayPolicy")
	assert.Zero(t, code, out+errOut)
}

func TestLintFindsAHostPolicyThatBreaksEgressFailover(t *testing.T) {
	const closedNodes = `{apiVersion: cilium.io/v2, kind: CiliumClusterwideNetworkPolicy, metadata: {name: nodes},
  spec: {nodeSelector: {}, ingress: [{fromEntities: [world]}]}}`
	lint := func(replacements ...string) string {
		_, out, errOut := runWeir(t, "policy", "lint", egressFolder(t, egressNodes+"---\n"+closedNodes, replacements...))
		return out + errOut
	}

	assert.Contains(t, lint("name: bank", "name: bank, annotations: {weir.net/failover: address}"), "WL603")
	assert.NotContains(t, lint(), "WL603")
}
