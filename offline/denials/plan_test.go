package denials

import (
	"fmt"
	"hash/crc32"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/offline/inventory"
	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/policy/k8s"
)

var now = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

const denyAll = `endpointSelector: {}, ingress: [{}], egress: [{}]`

func pod(name string) gen.EventPeer {
	sum := crc32.ChecksumIEEE([]byte(name))
	return gen.EventPeer{
		IP:       fmt.Sprintf("10.1.%d.%d", byte(sum>>8), byte(sum)),
		Pod:      "shop/" + name + "-1",
		Workload: "Deployment/" + name,
		Labels:   []string{"k8s:app=" + name, "k8s:io.kubernetes.pod.namespace=shop", "k8s:io.cilium.k8s.policy.cluster=default"},
	}
}

func outside(names ...string) gen.EventPeer {
	return gen.EventPeer{IP: "192.0.2.9", Labels: []string{"reserved:world-ipv4"}, Names: names}
}

// denied returns the row of the first end that is a pod.
func denied(from, to gen.EventPeer, port uint16) history.Row {
	to.Port = port
	row, _ := history.RowOf(&gen.Event{Time: now, Verdict: gen.VerdictDeny, Proto: "TCP", Source: from, Destination: to}, nil)
	row.Ingress = from.Pod == ""
	return row
}

// requestFor asks for shop/web under CiliumNetworkPolicies with the given specs.
func requestFor(t *testing.T, specs []string, rows ...history.Row) Request {
	q := Request{Record: &history.Record{Until: now}, For: "shop/deploy/web", Complete: specs != nil}
	for _, r := range rows {
		q.Record.Add(r)
	}

	for i, spec := range specs {
		const text = `{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: p%d, namespace: shop}, spec: {%s}}`
		q.Policies = applied(t, q.Policies, fmt.Sprintf(text, i, spec))
	}
	return q
}

func applied(t *testing.T, s simulate.Sketch, text string) simulate.Sketch {
	objects, err := k8s.Decode([]byte(text), "")
	require.NoError(t, err)
	policies, err := k8s.TranslateAll(objects, k8s.Options{ClusterName: "default"})
	require.NoError(t, err)
	s.Policies = append(s.Policies, policies...)
	return s
}

// planned returns the plan, a line for each allowed connection, and the text of the policies.
func planned(t *testing.T, q Request) (plan Plan, lines []string, text string) {
	plan, err := q.Plan()
	require.NoError(t, err)
	for _, a := range plan.Allowed {
		lines = append(lines, strings.Join(strings.Fields(fmt.Sprintln(a.From, a.To, a.Port, a.Request, a.At)), " "))
	}

	return plan, lines, textOfPolicies(t, plan)
}

func textOfPolicies(t *testing.T, plan Plan) (text string) {
	policies, err := plan.Policies()
	require.NoError(t, err)
	for _, p := range policies {
		text += "---\n" + p.Text
	}
	return text
}

func TestOnlyTheEndsThatDenyGetRules(t *testing.T) {
	q := requestFor(t, []string{
		`endpointSelector: {matchLabels: {app: web}}, egress: [{toEndpoints: [{matchLabels: {app: queue}}]}]`,
		`endpointSelector: {matchExpressions: [{key: app, operator: In, values: [db, queue]}]}, ingress: [{}]`,
	}, denied(pod("web"), pod("db"), 5432), denied(pod("web"), pod("db"), 5433), denied(pod("web"), pod("cache"), 6379), denied(pod("web"), pod("queue"), 5672))

	plan, lines, text := planned(t, q)
	require.Equal(t, []string{
		"shop/web shop/cache 6379/TCP [egress]",
		"shop/web shop/db 5432/TCP [egress ingress]",
		"shop/web shop/db 5433/TCP [egress ingress]",
		"shop/web shop/queue 5672/TCP [ingress]",
	}, lines)
	require.Empty(t, plan.Warnings)
	require.Equal(t, 3, strings.Count(text, "kind: CiliumNetworkPolicy"), "no NetworkPolicy isolates these pods:\n%s", text)
	require.Equal(t, 4, strings.Count(text, "added after a denial"), "the ports of one peer share a rule")

	q.Policies = applied(t, q.Policies, text)
	plan, _, text = planned(t, q)
	require.Empty(t, text)
	require.Equal(t, 4, plan.AlreadyAllowed)
}

func TestWhatWasNotNamedStaysDenied(t *testing.T) {
	old, scan := denied(pod("web"), pod("legacy"), 80), denied(pod("web"), pod("db"), 1024)
	old.First, old.Last = now.Add(-3*time.Hour), now.Add(-2*time.Hour)
	scan.LastPort = 2047
	q := requestFor(t, []string{denyAll}, old, scan,
		denied(pod("web"), pod("db"), 5432), denied(pod("intruder"), pod("db"), 5432),
		denied(pod("intruder"), pod("web"), 80), denied(pod("gateway"), pod("web"), 80), denied(outside(), pod("web"), 443))

	plan, lines, text := planned(t, q)
	require.Equal(t, []string{"shop/web shop/db 5432/TCP [egress ingress]"}, lines)
	require.NotContains(t, text, "intruder")
	require.Len(t, plan.Warnings, 2)
	require.Contains(t, plan.Warnings[0], "--from: shop/deployment/gateway, shop/deployment/intruder, world")
	require.Contains(t, plan.Warnings[1], "1024-2047/TCP stays denied")

	q.From = []string{"shop/gateway", "world"}
	q.Since = old.Last
	_, lines, text = planned(t, q)
	require.Len(t, lines, 4)
	require.NotContains(t, text, "intruder")
	require.Regexp(t, `(?s)fromEntities:.*- world`, text)
}

func TestANeighbourWithTheSameNameStaysDenied(t *testing.T) {
	web, worker := pod("web"), pod("worker")
	web.Labels = append(web.Labels, "k8s:tier=front")
	worker.Labels = append(pod("web").Labels, "k8s:tier=back")
	plan, lines, text := planned(t, requestFor(t, []string{denyAll}, denied(web, pod("db"), 5432), denied(worker, pod("db"), 5432)))
	require.Len(t, lines, 1)
	require.Empty(t, plan.Warnings)
	require.Contains(t, text, "tier: front")
}

func TestAClientWithTheSameLabelsIsNamed(t *testing.T) {
	twin := pod("web")
	twin.IP, twin.Workload = "10.9.9.9", "Job/twin"
	plan, _, _ := planned(t, requestFor(t, []string{denyAll}, denied(pod("web"), pod("db"), 5432), denied(twin, pod("db"), 5432)))
	require.Len(t, plan.Warnings, 3)
	require.Contains(t, plan.Warnings[0], "no label separates it from Deployment/web")
	require.Contains(t, plan.Warnings[1], "no label separates it from Job/twin")
	require.Contains(t, plan.Warnings[2], "also allow shop/twin -> shop/db")
}

func TestADenyRuleAtOneEndLeavesBothWithoutRules(t *testing.T) {
	call := denied(pod("web"), pod("db"), 5432)
	plan, _, text := planned(t, requestFor(t, []string{denyAll, `endpointSelector: {matchLabels: {app: db}}, ingressDeny: [{fromEntities: [all]}]`}, call))
	require.Empty(t, text)
	require.Regexp(t, `stays denied: the deny rule CiliumNetworkPolicy shop/p1 ingressDeny\[0\]`, plan.Warnings[0])

	q := requestFor(t, []string{}, call)
	q.Policies = applied(t, q.Policies, `{apiVersion: policy.networking.k8s.io/v1alpha1, kind: BaselineAdminNetworkPolicy, metadata: {name: default},
  spec: {subject: {namespaces: {}}, egress: [{action: Deny, to: [{namespaces: {}}]}]}}`)
	plan, _, text = planned(t, q)
	require.Empty(t, text, "an ordinary policy would override this rule")
	require.Contains(t, plan.Warnings[0], "the deny rule BaselineAdminNetworkPolicy")

	call.Example.Rule = "CiliumNetworkPolicy shop/p1 egressDeny[0] (p.yaml:7)"
	plan, _, text = planned(t, requestFor(t, nil, call))
	require.Empty(t, text, "without the policies, the record tells")
	require.Contains(t, plan.Warnings[0], call.Example.Rule)
}

func TestARefusedRequestOpensNoOther(t *testing.T) {
	call := denied(pod("web"), pod("api"), 80)
	call.Ingress = true
	call.Request = history.Request{Protocol: "HTTP", Method: "POST", Path: "/orders"}
	_, lines, text := planned(t, requestFor(t, []string{`endpointSelector: {matchLabels: {app: api}},
  ingress: [{fromEntities: [cluster], toPorts: [{ports: [{port: "80", protocol: TCP}], rules: {http: [{method: GET}]}}]}]`}, call))
	require.Equal(t, []string{"shop/web shop/api 80/TCP POST /orders [ingress]"}, lines)
	require.Contains(t, text, "method: POST")
}

func TestANameGetsTheDNSRuleThatItNeeds(t *testing.T) {
	lookup := denied(pod("web"), pod("dns"), 53)
	lookup.Outcome = history.Allowed
	const toDNS = `endpointSelector: {matchLabels: {app: web}}, egress: [{toEndpoints: [{matchLabels: {app: dns}}]%s}]`
	const proxied = `, toPorts: [{ports: [{port: "53"}], rules: {dns: [{matchPattern: %q}]}}]`

	for ports, want := range map[string]string{
		"":                                  `(?s)toFQDNs.*pay.example.com.*dns:\s+- matchPattern: .\*.`,
		fmt.Sprintf(proxied, "**.local"):    `(?s)toFQDNs.*dns:\s+- matchName: pay.example.com\n$`,
		fmt.Sprintf(proxied, "*.example.*"): `(?s)toFQDNs.*protocol: TCP\n$`,
	} {
		q := requestFor(t, []string{fmt.Sprintf(toDNS, ports)}, lookup, denied(pod("web"), outside("pay.example.com"), 443), denied(pod("web"), outside(), 443))
		_, lines, text := planned(t, q)
		require.Equal(t, []string{"shop/web pay.example.com 443/TCP [egress]"}, lines)
		require.Regexp(t, want, text)
		require.NotContains(t, text, "192.0.2.9")
	}
}

func TestANewPolicyIsolatesNoOpenReplica(t *testing.T) {
	primary, replica := pod("db"), pod("db")
	primary.Labels = append(primary.Labels, "k8s:io.cilium.k8s.policy.serviceaccount=primary")
	replica.IP = "10.9.9.9"
	_, _, text := planned(t, requestFor(t, []string{`endpointSelector: {matchLabels: {io.cilium.k8s.policy.serviceaccount: primary}}, ingress: [{}]`},
		denied(pod("web"), primary, 5432), denied(replica, outside(), 443)))
	require.Regexp(t, `enableDefaultDeny:\s+\w+: false\s+\w+: false`, text)
}

func TestARecordAloneGivesRulesForItsOwnDenials(t *testing.T) {
	file, err := os.Open("testdata/new-application.jsonl")
	require.NoError(t, err)
	defer func() { require.NoError(t, file.Close()) }()
	record, err := history.ReadDump(file)
	require.NoError(t, err)

	plan, lines, text := planned(t, Request{Record: record, For: "shop/wishlist", From: []string{"ingress/deploy/ingress-nginx-controller"}})
	require.Equal(t, []string{"ingress/ingress-nginx-controller shop/wishlist 8080/TCP [egress]", "shop/wishlist data/pg 5432/TCP [ingress]"}, lines)
	require.Contains(t, plan.Warnings[0], "--from: monitoring/deployment/prometheus")
	require.NotContains(t, text, "kind: NetworkPolicy")
	require.NotContains(t, text, "pg-1", "the rule must outlast the instance")

	var stay []*traffic.Connection
	for _, c := range traffic.Join(record.Rows()) {
		if !c.Passed() {
			stay = append(stay, c)
		}
	}
	require.Regexp(t, `3 denied connections, from ingress/.*, shop/deployment/wishlist; .* suggest --live --denied --for WORKLOAD$`, Summary(stay, "--live")[0].Text)
	require.Empty(t, Summary(nil, "--live"))
}

func TestAWrongNameSaysWhatTheRecordHas(t *testing.T) {
	job := pod("web")
	job.Workload = "Job/web"
	q := requestFor(t, nil, denied(pod("web"), pod("db"), 1), denied(job, pod("db"), 1))
	for name, want := range map[string]string{
		"shop/web":        "give one of shop/deployment/web, shop/job/web",
		"deploy/db":       "in the namespace default; it has shop/deployment/db",
		"shop/pod/db-1":   "it has shop/deployment/db",
		"shop/frontend":   "weir flows history",
		"shop/deploy/a/b": "give [NAMESPACE/][KIND/]NAME",
	} {
		q.For = name
		_, err := q.Plan()
		require.ErrorContains(t, err, want)
	}
}

func TestOnlyTheCallerWorldMakesAPortPublic(t *testing.T) {
	node := gen.EventPeer{IP: "192.168.0.2", Labels: []string{"reserved:remote-node"}}
	for _, object := range []string{
		`{kind: Service, metadata: {name: web, namespace: shop}, spec: {type: NodePort, selector: {app: web}, ports: [{port: 80}]}}`,
		`{kind: Deployment, metadata: {name: web, namespace: shop}, spec: {selector: {matchLabels: {app: web}},
  template: {spec: {containers: [{ports: [{containerPort: 80, hostPort: 80}]}]}}}}`,
	} {
		cluster, err := inventory.Read([]byte(object))
		require.NoError(t, err)
		q := requestFor(t, []string{denyAll}, denied(outside(), pod("web"), 80), denied(node, pod("web"), 80))
		q.Cluster = cluster

		for from, want := range map[string]string{"192.0.2.9": "192.0.2.9/32", "remote-node": "- remote-node", "world": "- world"} {
			q.From = []string{from}
			_, _, text := planned(t, q)
			require.Contains(t, text, want)
			require.Equal(t, from == "world", strings.Contains(text, "world"), text)
		}
	}
}

func TestARepairForThePodsThatCallAHostPortSaysThatItAdmitsTheWorld(t *testing.T) {
	cluster, err := inventory.Read([]byte(`{kind: Deployment, metadata: {name: web, namespace: shop}, spec: {selector: {matchLabels: {app: web}},
  template: {spec: {containers: [{ports: [{containerPort: 80, hostPort: 80}]}]}}}}`))
	require.NoError(t, err)
	bridge := outside()
	bridge.Forwarded = true

	q := requestFor(t, []string{denyAll}, denied(bridge, pod("web"), 80))
	q.Cluster = cluster
	q.From = []string{"world"}
	plan, _, _ := planned(t, q)
	require.Contains(t, fmt.Sprint(plan.Warnings), "host port 80/TCP also allows outside clients")
}

func TestTheSelectorsOfTheRulesKeepTheirWarnings(t *testing.T) {
	bare := pod("db")
	bare.Labels = bare.Labels[1:]
	q := requestFor(t, []string{denyAll}, denied(pod("web"), bare, 5432), denied(pod("api"), pod("cache"), 6379))
	plan, _, _ := planned(t, q)
	require.Contains(t, fmt.Sprint(plan.Warnings), "a pod of shop has no labels")

	q.For = "shop/api"
	plan, _, _ = planned(t, q)
	require.Empty(t, plan.Warnings)
}

func passed(r history.Row, at time.Time) history.Row {
	r.Outcome = history.Allowed
	r.First, r.Last = at, at
	return r
}

func TestACallThatAPeerMayHaveDeniedGetsANote(t *testing.T) {
	remote := pod("api")
	remote.Pod += "@west"
	remote.Labels[2] = "k8s:io.cilium.k8s.policy.cluster=west"

	plan, _, _ := planned(t, requestFor(t, nil, passed(denied(pod("web"), remote, 80), now)))
	require.Equal(t, []string{"shop/deployment/web calls the cluster west, whose denials are not in this record; suggest there too"}, plan.Notes)

	plan, _, _ = planned(t, requestFor(t, nil, passed(denied(pod("web"), pod("api"), 80), now)))
	require.Empty(t, plan.Notes)
}

func TestANamespaceMayBeCalledLikeAKind(t *testing.T) {
	sync, backup := workload{Namespace: "job", Kind: "Deployment", Name: "sync"}, workload{Namespace: "default", Kind: "Job", Name: "backup"}
	known := directory{workloads: map[workload]bool{sync: true, backup: true}, defaultNamespace: "default"}
	for text, want := range map[string]workload{"job/sync": sync, "job/backup": backup} {
		found, err := known.find(text)
		require.NoError(t, err)
		require.Equal(t, want, found)
	}
}

func TestADenialThatANewLabelHasMendedGetsNoRule(t *testing.T) {
	q := requestFor(t, []string{`endpointSelector: {}, egress: [{toEndpoints: [{matchLabels: {io.cilium.k8s.namespace.labels.team: a}}]}]`},
		denied(pod("web"), pod("db"), 5432))
	q.Policies.Namespaces = map[string]map[string]string{"shop": {"team": "a"}}

	plan, lines, _ := planned(t, q)
	require.Empty(t, lines)
	require.Equal(t, 1, plan.AlreadyAllowed)
}

func TestOnlyARuleForWhatWasDeniedLastReopensIt(t *testing.T) {
	closed := denied(pod("web"), pod("db"), 1)
	mended := denied(pod("web"), pod("db"), 2)
	withoutRule := denied(pod("web"), pod("cache"), 3)
	withoutPolicy := denied(pod("cache"), pod("db"), 4)
	q := requestFor(t, nil, passed(closed, now.Add(-time.Hour)), closed, mended, passed(mended, now.Add(time.Minute)), withoutRule, withoutPolicy)

	suggested, err := k8s.Decode([]byte(`{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: web, namespace: shop},
  spec: {endpointSelector: {matchLabels: {app: web}}, egress: [{toEndpoints: [{matchLabels: {app: db}}]}]}}`), "")
	require.NoError(t, err)

	names, err := Reopened(q.Record, suggested)
	require.NoError(t, err)
	require.Equal(t, []string{"shop/web -> shop/db 1/TCP"}, names)
}

func TestAClientThatKeepsItsAddressIsToldToRestart(t *testing.T) {
	row := denied(pod("web"), outside("cdn.example.com"), 443)
	row.Review = history.ReviewOpen

	plan, _, text := planned(t, requestFor(t, []string{`endpointSelector: {}, egress: [{toFQDNs: [{matchName: cdn.example.com}]},
  {toEndpoints: [{}], toPorts: [{ports: [{port: "53"}], rules: {dns: [{matchPattern: "*"}]}}]}]`}, row))
	require.Empty(t, text)
	require.Contains(t, fmt.Sprint(plan.Notes), "needs a new lookup of the name; restart")
}
