package suggest_test

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/offline/inventory"
	"github.com/weirnet/weir/offline/replay"
	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/offline/staged"
	"github.com/weirnet/weir/offline/suggest"
	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/policy/types"
)

var (
	node      = entity("192.168.0.2", "remote-node")
	ownNode   = entity("192.168.0.1", "host")
	apiServer = entity("192.168.0.9", "kube-apiserver")
	outsider  = entity("198.51.100.7", "world-ipv4")
	stranger  = app("elsewhere/stranger")
	coreDNS   = podPeer("kube-system/coredns-58d8746fdc-htsnb", "Deployment/coredns", map[string]string{"k8s-app": "kube-dns"})
)

func connectionsIn(t *testing.T, name string) []*traffic.Connection {
	file, err := os.Open("testdata/changes/" + name + ".jsonl")
	require.NoError(t, err)
	defer func() { require.NoError(t, file.Close()) }()

	record, err := history.ReadDump(file)
	require.NoError(t, err)
	require.NotEmpty(t, record.Rows())
	return traffic.Join(record.Rows())
}

// The rows are from a cluster with two kubelets, before and after an ordinary change.
func TestTheNextRunInstanceVersionOrPortIsAllowed(t *testing.T) {
	for _, name := range []string{"task", "database", "solver", "canary", "ftp", "resolver"} {
		r, err := suggest.FromHistory(connectionsIn(t, name), nil, suggest.Options{DNS: true})
		require.NoError(t, err)
		assert.Empty(t, r.Warnings, name)
		assert.NotRegexp(t, `name: suggested-\d`, yamlOf(t, r))

		unallowed, err := staged.Unallowed(connectionsIn(t, name+"-next"), r.Objects, nil)
		require.NoError(t, err)
		lines := unallowed.Sentences()
		assert.Empty(t, lines, name)
	}
}

func TestARemedyHoldsAfterASwitchoverAndIsolatesNoOtherPod(t *testing.T) {
	instance := func(name, role string) gen.EventPeer {
		return podPeer("data/"+name, "Cluster/pg", map[string]string{"cnpg.io/cluster": "pg", "cnpg.io/instanceName": name, "role": role})
	}
	e := gen.Event{Type: gen.EventDrop, Proto: "TCP", Source: app("shop/orders"), Destination: instance("pg-1", "primary")}
	e.Destination.Port = 5432

	egress, err := suggest.AllowBeside(e, types.Egress, nil, suggest.Surroundings{})
	require.NoError(t, err)
	isolation, err := k8s.NewObject(&networkingv1.NetworkPolicy{
		ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "isolate"},
		Spec:       networkingv1.NetworkPolicySpec{PolicyTypes: []networkingv1.PolicyType{networkingv1.PolicyTypeEgress}},
	})
	require.NoError(t, err)
	egress.Objects = append(egress.Objects, isolation)
	assert.Empty(t, cut(t, egress, call{from: e.Source, to: instance("pg-2", "replica"), port: 5432}))
	assert.NotEmpty(t, cut(t, egress, call{from: e.Source, to: app("data/other"), port: 5432}))

	ingress, err := suggest.AllowBeside(e, types.Ingress, nil, suggest.Surroundings{})
	require.NoError(t, err)
	assert.False(t, translate(t, ingress.Objects)[0].IsolatesIngress)
}

func TestTheAPIServerReachesWebhooksFromAnyNode(t *testing.T) {
	const reference = "service: {namespace: hooks, name: gate}"
	gate, scraper := app("hooks/gate"), app("monitoring/prometheus")
	for _, caller := range []string{
		`{kind: ValidatingWebhookConfiguration, metadata: {name: a}, webhooks: [{name: a.test, clientConfig: {` + reference + `}}]}`,
		`{kind: MutatingWebhookConfiguration, metadata: {name: a}, webhooks: [{name: a.test, clientConfig: {` + reference + `}}]}`,
		`{kind: CustomResourceDefinition, metadata: {name: a.test}, spec: {conversion: {webhook: {clientConfig: {` + reference + `}}}}}`,
		`{kind: APIService, metadata: {name: v1.a.test}, spec: {` + reference + `}}`,
	} {
		cluster := clusterOf(t, caller,
			deployment("hooks/gate", "ports: [{name: tls, containerPort: 9443}], readinessProbe: {tcpSocket: {port: 9443}}"),
			service("hooks/gate", "ports: [{port: 443, targetPort: tls}, {port: 81}]"))
		r := suggestFor(t, cluster, suggest.Options{Kind: "CiliumNetworkPolicy"},
			call{from: ownNode, to: gate, port: 9443}, call{from: scraper, to: gate, port: 9090})

		assert.Empty(t, cut(t, r, call{from: node, to: gate, port: 9443}, call{from: apiServer, to: gate, port: 9443}))
		assert.NotEmpty(t, cut(t, r, call{from: stranger, to: gate, port: 9443}))
		assert.NotEmpty(t, cut(t, r, call{from: node, to: gate, port: 81}))
		assert.Regexp(t, `# the API server calls .*a\.test\n +- fromEntities`, yamlOf(t, r))
		assert.Contains(t, fmt.Sprint(r.Warnings), "hooks/gate: the port 81/TCP of the Service hooks/gate has no recorded call")
		assert.NotContains(t, fmt.Sprint(r.Warnings), "443")
	}
}

func TestAPublicPortIsOpenWithoutARecordedCallAndKeepsTheKind(t *testing.T) {
	web := app("shop/web")
	cluster := clusterOf(t, deployment("shop/web", ""), service("shop/web", "type: LoadBalancer, ports: [{port: 80}]"))
	r := suggestFor(t, cluster, suggest.Options{Namespace: "shop"}, call{from: app("monitoring/prometheus"), to: web, port: 9090})

	assert.Equal(t, k8s.KindNetworkPolicy, r.Objects[0].Kind)
	assert.Empty(t, cut(t, r, call{from: outsider, to: web, port: 80}, call{from: node, to: web, port: 80}))
	assert.NotEmpty(t, cut(t, r, call{from: outsider, to: web, port: 9090}))
}

func TestDeclaredRulesAreNotUnused(t *testing.T) {
	cluster := clusterOf(t, deployment("shop/web", ""), service("shop/web", "type: NodePort, ports: [{port: 80}]"))
	scrape := call{from: app("monitoring/prometheus"), to: app("shop/web"), port: 9090}
	r := suggestFor(t, cluster, suggest.Options{Kind: "CiliumNetworkPolicy"}, scrape)

	unused := func(cluster *inventory.Inventory, policies []k8s.Object) []replay.Unused {
		declared, err := cluster.Declared(policies)
		require.NoError(t, err)
		connections := append(traffic.Join(recordOf(false, scrape).Rows()), declared...)
		found, err := replay.FindUnused(connections, simulate.Sketch{Cluster: "default", Policies: translate(t, r.Objects)})
		require.NoError(t, err)
		return found
	}
	assert.Len(t, unused(nil, nil), 1)
	assert.Empty(t, unused(cluster, nil), "by the cluster")
	assert.Empty(t, unused(nil, r.Objects), "by the annotation")
}

func TestAPodThatTheUserIsolatesGetsAWarningInsteadOfAnUnrecordedRule(t *testing.T) {
	web := app("shop/web")
	cluster := clusterOf(t, deployment("shop/web", ""), service("shop/web", "type: LoadBalancer, ports: [{port: 80}]"),
		`{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: mine, namespace: shop}, spec: {podSelector: {}}}`)
	r := suggestFor(t, cluster, suggest.Options{}, call{from: app("shop/client"), to: web, port: 9090})

	assert.NotEmpty(t, cut(t, r, call{from: outsider, to: web, port: 80}))
	assert.Regexp(t, `shop/web: the Service shop/web is public, but NetworkPolicy shop/mine isolates`, fmt.Sprint(r.Warnings))
}

func TestAHostPortThatOnlyPodsUsedIsNotPublic(t *testing.T) {
	agent := app("monitoring/agent")
	cluster := clusterOf(t, deployment("monitoring/agent", "ports: [{containerPort: 8125, hostPort: 8125}]"))
	bridge := func(ip string) call {
		from := entity(ip, "world-ipv4")
		from.Forwarded = true
		return call{from: from, to: agent, port: 8125}
	}
	fromOutside := call{from: outsider, to: agent, port: 8125}

	for _, perNamespace := range []bool{false, true} {
		var options suggest.Options
		options.Layout.PerNamespace = perNamespace

		r := suggestFor(t, cluster, options, bridge("10.244.1.1"))
		assert.Empty(t, cut(t, r, bridge("10.244.1.1"), bridge("10.244.7.1"), call{from: node, to: agent, port: 8125}))
		assert.NotEmpty(t, cut(t, r, fromOutside))
		assert.NotContains(t, fmt.Sprint(r.Warnings), "outside clients")

		r = suggestFor(t, cluster, options, bridge("10.244.1.1"), fromOutside)
		assert.Empty(t, cut(t, r, call{from: entity("203.0.113.9", "world-ipv4"), to: agent, port: 8125}))
	}
}

func TestACallToTheOwnNodeOpensOtherNodesOnlyIfItsServerMayMove(t *testing.T) {
	web := app("shop/web")
	for kind, mayMove := range map[string]bool{"DaemonSet": false, "Deployment": true} {
		agent := strings.Replace(deployment("ops/statsd", "ports: [{containerPort: 8125, hostPort: 8125}]"), "Deployment", kind, 1)
		r := suggestFor(t, clusterOf(t, deployment("shop/web", ""), agent), suggest.Options{}, call{from: web, to: ownNode, port: 8125})

		assert.Empty(t, cut(t, r, call{from: web, to: ownNode, port: 8125}))
		assert.Equal(t, mayMove, len(cut(t, r, call{from: web, to: node, port: 8125})) == 0, kind)
	}
}

func TestTheClustersDNSAcceptsNodes(t *testing.T) {
	for _, kind := range []string{"", "CiliumNetworkPolicy"} {
		r := suggestFor(t, nil, suggest.Options{DNS: true, Kind: kind}, call{from: app("shop/web"), to: coreDNS, port: 53, proto: "UDP"})
		assert.Empty(t, cut(t, r, call{from: node, to: coreDNS, port: 53, proto: "UDP"}, call{from: node, to: coreDNS, port: 53}))
		assert.NotEmpty(t, cut(t, r, call{from: node, to: coreDNS, port: 9153}))
	}
}

func TestAClientMayCallEveryPodOfItsService(t *testing.T) {
	client := app("shop/client")
	old := podPeer("shop/old-0", "StatefulSet/old", map[string]string{"app": "old", "serves": "api"})
	next := podPeer("shop/next-0", "StatefulSet/next", map[string]string{"app": "next", "serves": "api"})
	cluster := clusterOf(t,
		`{kind: Service, metadata: {name: api, namespace: shop}, spec: {selector: {serves: api}, ports: [{port: 80}]}}`,
		`{kind: Pod, metadata: {name: old-0, namespace: shop, labels: {app: old, serves: api}}}`,
		`{kind: Pod, metadata: {name: next-0, namespace: shop, labels: {app: next, serves: api}}}`)

	r := suggestFor(t, cluster, suggest.Options{}, call{from: client, to: old, port: 80, service: "shop/api"})
	assert.Empty(t, cut(t, r, call{from: client, to: next, port: 80}))
	assert.NotEmpty(t, cut(t, r, call{from: client, to: next, port: 81}))
	assert.Contains(t, fmt.Sprint(r.Warnings), "shop/client: its selector app=client matches no present pod")
}

func TestAnUnrecordedNeighbourIsKeptOut(t *testing.T) {
	web, db := app("shop/web", "tier=front"), app("data/db")
	idle := podPeer("shop/idle", "", map[string]string{"app": "web", "tier": "batch"})
	cluster := clusterOf(t, `{kind: Pod, metadata: {name: idle, namespace: shop, labels: {app: web, tier: batch}}}`)

	r := suggestFor(t, cluster, suggest.Options{}, call{from: web, to: db, port: 5432})
	assert.NotEmpty(t, cut(t, r, call{from: idle, to: db, port: 5432}))
	assert.Empty(t, cut(t, r, call{from: idle, to: outsider, port: 443}), "it is not isolated")
}

func TestFewChangingPortsGetAWarningAndSteadyOnesNothing(t *testing.T) {
	client, server := app("batch/sync"), entity("203.0.113.210", "world-ipv4")
	var once, daily []call
	for i := range uint16(12) {
		c := call{from: client, to: server, port: 30000 + 701*i}
		once = append(once, c)
		daily = append(daily, c)
		c.daysAgo = 1
		daily = append(daily, c)
	}
	between := call{from: client, to: server, port: 30500}

	r := suggestFor(t, nil, suggest.Options{}, once...)
	assert.Empty(t, cut(t, r, between))
	assert.NotEmpty(t, cut(t, r, call{from: client, to: server, port: 22}))
	assert.Equal(t, 1, strings.Count(yamlOf(t, r), "- port:"))

	r = suggestFor(t, nil, suggest.Options{}, once[:4]...)
	assert.NotEmpty(t, cut(t, r, between))
	assert.Regexp(t, `batch/sync: .* 4 high ports`, fmt.Sprint(r.Warnings))

	r = suggestFor(t, nil, suggest.Options{}, daily...)
	assert.NotEmpty(t, cut(t, r, between))
	assert.Empty(t, r.Warnings)
}

func TestAServerThatCountsItsPortsUpwardsGetsAWarning(t *testing.T) {
	for step, want := range map[int]string{1: "12 high ports, each only once", 3: "12 high ports in rising order"} {
		var calls []call
		for i := range 12 {
			calls = append(calls, call{from: app("batch/sync"), to: outsider, port: uint16(30000 + step*i), daysAgo: 12 - i})
		}
		assert.Contains(t, fmt.Sprint(suggestFor(t, nil, suggest.Options{}, calls...).Warnings), want)
	}
}

func TestADenialAtOneBackendOfAServiceStays(t *testing.T) {
	a, b := app("shop/a", "serves=api"), app("shop/b", "serves=api")
	cluster := clusterOf(t,
		`{kind: Service, metadata: {name: api, namespace: shop}, spec: {selector: {serves: api}, ports: [{port: 80}]}}`,
		`{kind: Pod, metadata: {name: a, namespace: shop, labels: {app: a, serves: api}}}`,
		`{kind: Pod, metadata: {name: b, namespace: shop, labels: {app: b, serves: api}}}`)
	refused := call{from: stranger, to: b, port: 80, service: "shop/api"}

	record := recordOf(false, call{from: stranger, to: a, port: 80, service: "shop/api"}, call{from: web, to: a, port: 80, service: "shop/api"})
	for _, row := range recordOf(false, refused).Rows() {
		if row.Ingress {
			row.Outcome = history.Denied
		}
		record.Add(*row)
	}

	r, err := suggest.FromHistory(cluster.Connections(record), cluster, suggest.Options{})
	require.NoError(t, err)
	assert.NotEmpty(t, cut(t, r, refused))
	assert.Empty(t, cut(t, r, call{from: stranger, to: a, port: 80}, call{from: web, to: b, port: 80}))
}

func TestEventsAlsoGetTheDeclaredRules(t *testing.T) {
	server := app("shop/web", "version=v1")
	cluster := clusterOf(t, service("shop/web", "type: LoadBalancer, ports: [{port: 80}]"),
		`{kind: Pod, metadata: {name: web, namespace: shop, labels: {app: web, version: v1}}}`)
	var events []gen.Event
	for _, row := range recordOf(true, call{from: prometheus, to: server, port: 9090}).Rows() {
		events = append(events, row.Event())
	}

	r, err := suggest.From(events, cluster, suggest.Options{KeepLabels: []string{"version"}})
	require.NoError(t, err)
	assert.Contains(t, yamlOf(t, r), "version: v1")
	assert.Empty(t, cut(t, r, call{from: outsider, to: server, port: 80}))
	assert.NotEmpty(t, cut(t, r, call{from: outsider, to: server, port: 9090}))
}

func TestTheOnlyPodOfAnOperatorsServerIsNamed(t *testing.T) {
	pod := func(name, kind, owner string) string {
		return fmt.Sprintf(`{kind: Pod, metadata: {name: %s, namespace: data, labels: {app: %s},
  ownerReferences: [{kind: %s, name: %[2]s, controller: true}]}}`, name, owner, kind)
	}
	const ports = "ports: [{port: 5432}]"
	cluster := clusterOf(t,
		pod("authdb-1", "Cluster", "authdb"), service("data/authdb", ports),
		pod("pg-1", "Cluster", "pg"), pod("pg-2", "Cluster", "pg"), service("data/pg", ports),
		pod("load-x", "Job", "load"), service("data/load", ports),
		pod("step", "Workflow", "nightly"))

	assert.Regexp(t, `^\[the only pod .* scale up: data/authdb\]$`, fmt.Sprint(cluster.Unseen(nil, "")))
	assert.Empty(t, cluster.Unseen(nil, "shop"))
}
