package denials

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/types"
)

const webCallsNothing = `endpointSelector: {matchLabels: {app: web}}, egress: [{}]`

func podIn(namespace, name string, more ...string) gen.EventPeer {
	p := pod(name)
	p.Pod = namespace + "/" + name + "-1"
	p.Labels = append([]string{"k8s:app=" + name, "k8s:io.kubernetes.pod.namespace=" + namespace, "k8s:io.cilium.k8s.policy.cluster=default"}, more...)
	return p
}

func TestToSelectsOnlyTheNamedCalls(t *testing.T) {
	ledger := denied(pod("web"), podIn("bank", "ledger"), 5432)
	q := requestFor(t, []string{webCallsNothing},
		ledger, denied(pod("web"), pod("db"), 5432), denied(pod("web"), pod("db"), 22), denied(pod("web"), outside(), 443))
	q.Record.Nodes = append(q.Record.Nodes, history.Coverage{Node: "n9", Secret: "of n9"})

	for to, want := range map[string][]string{
		"shop/db":                     {"shop/web shop/db 22/TCP [egress]", "shop/web shop/db 5432/TCP [egress]"},
		"shop/deployment/db:5432/TCP": {"shop/web shop/db 5432/TCP [egress]"},
		"shop/db:22,192.0.2.9":        {"shop/web 192.0.2.9 443/TCP [egress]", "shop/web shop/db 22/TCP [egress]"},
		history.Secret("of n9").Seal(ledger.CallKey()): {"shop/web bank/ledger 5432/TCP [egress]"},
		ledger.CallKey(): {"shop/web bank/ledger 5432/TCP [egress]"},
	} {
		q.To = strings.Split(to, ",")
		plan, lines, _ := planned(t, q)
		assert.ElementsMatch(t, want, lines, to)
		assert.Empty(t, plan.Warnings, to)
	}
}

func TestADestinationThatMatchesNothingAllowsNothing(t *testing.T) {
	q := requestFor(t, []string{webCallsNothing}, denied(pod("web"), pod("db"), 5432))
	for _, to := range []string{"shop/db:80", "shop/db:5432/UDP", "call-000000000000", "example.org", ""} {
		q.To = []string{to}
		plan, lines, _ := planned(t, q)
		assert.Empty(t, lines, to)
		assert.Equal(t, []string{"--to " + to + " matches no recent denial of shop/deployment/web"}, plan.Warnings)
	}

	for to, want := range map[string]string{"shop/dp": "it has shop/deployment/db", "shop/db:http": "no valid port"} {
		q.To = []string{to}
		_, err := q.Plan()
		assert.ErrorContains(t, err, want)
	}
}

func TestWithoutToEachCallAcrossABorderHasAWarning(t *testing.T) {
	node := gen.EventPeer{IP: "192.0.2.1", Labels: []string{"reserved:remote-node"}}
	linkLocal := gen.EventPeer{IP: "169.254.77.7", Labels: []string{"reserved:world-ipv4"}}
	q := requestFor(t, []string{webCallsNothing}, denied(pod("web"), pod("db"), 5432), denied(pod("web"), outside(), 443),
		denied(pod("web"), podIn("bank", "ledger"), 5432), denied(pod("web"), node, 10250), denied(pod("web"), linkLocal, 80))

	plan, lines, _ := planned(t, q)
	assert.Len(t, lines, 5)
	require.Len(t, plan.Warnings, 3)
	for _, want := range []string{"ledger 5432/TCP, a call to another namespace", "10250/TCP, a call to a node", "80/TCP, a call to a link-local address"} {
		assert.Contains(t, strings.Join(plan.Warnings, "\n"), want)
	}
}

func TestARuleForAGroupOfNamespacesNamesTheGroup(t *testing.T) {
	const preview = "k8s:" + labels.KeyNamespaceLabels + ".purpose=preview"
	q := requestFor(t, []string{`endpointSelector: {matchLabels: {app: db}}, ingress: [{}]`}, denied(podIn("pr-1", "cache", preview), pod("db"), 5432))
	q.For = "pr-1/cache"
	q.Policies = applied(t, q.Policies, `{apiVersion: cilium.io/v2, kind: CiliumClusterwideNetworkPolicy, metadata: {name: suggested-api.all-purpose-preview},
  spec: {endpointSelector: {matchLabels: {app: api, io.cilium.k8s.namespace.labels.purpose: preview}}, egress: [{}]}}`)

	plan, _, text := planned(t, q)
	require.Contains(t, text, "purpose: preview")
	assert.Contains(t, plan.Notes, "the rules apply to all namespaces with the label purpose=preview")
}

func TestARepairSaysThatAWorkloadWithoutAPolicyStaysOpen(t *testing.T) {
	const closedDB = `endpointSelector: {matchLabels: {app: db}}, ingress: [{}]`
	call := denied(pod("web"), pod("db"), 5432)

	plan, _, _ := planned(t, requestFor(t, []string{closedDB}, call))
	assert.Contains(t, strings.Join(plan.Notes, "\n"), "shop/deployment/web stays open")

	plan, _, _ = planned(t, requestFor(t, []string{closedDB, webCallsNothing}, call))
	assert.NotContains(t, strings.Join(plan.Notes, "\n"), "stays open")
}

func TestACallOverBothAddressFamiliesHasOneLine(t *testing.T) {
	web, db := pod("web"), pod("db")
	web.IP, db.IP = "fd00::1", "fd00::2"

	q := requestFor(t, []string{denyAll}, denied(pod("web"), pod("db"), 5432), denied(web, db, 5432))
	require.Len(t, q.Record.Rows(), 2)
	_, lines, _ := planned(t, q)
	assert.Equal(t, []string{"shop/web shop/db 5432/TCP [egress ingress]"}, lines)
}

func TestTheNamesOfASearchListGetNoRules(t *testing.T) {
	var queries []history.Row
	for _, name := range []string{"cdn.example.org", "pay.example.com"} {
		for _, suffix := range []string{".shop.svc.cluster.local", ".svc.cluster.local", ".cluster.local", ""} {
			row := denied(pod("web"), pod("dns"), 53)
			row.Protocol = types.ProtoUDP
			row.Request = history.Request{Protocol: "DNS", Name: name + suffix}
			if name+suffix != "cdn.example.org" {
				queries = append(queries, row)
			}
		}
	}

	const oneName = `endpointSelector: {matchLabels: {app: web}}, egress: [{toEndpoints: [{matchLabels: {app: dns}}],
  toPorts: [{ports: [{port: "53", protocol: ANY}], rules: {dns: [{matchName: cdn.example.org}]}}]}]`
	_, lines, text := planned(t, requestFor(t, []string{oneName}, queries...))
	assert.Equal(t, []string{"shop/web shop/dns 53/UDP DNS pay.example.com [egress]"}, lines)
	assert.NotContains(t, text, "cluster.local")
}
