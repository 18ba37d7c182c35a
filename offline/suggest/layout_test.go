package suggest_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/offline/proposal"
	"github.com/weirnet/weir/offline/replay"
	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/offline/suggest"
	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/offline/yamltext"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/policy/k8s"
)

var (
	web, orders, redis = app("shop/web"), app("shop/orders"), app("shop/redis")
	prometheus         = app("monitoring/prometheus")
	payments           = entity("203.0.113.5", "world-ipv4", "pay.example.test")

	shop = []call{
		{from: web, to: orders, port: 8080, service: "shop/orders"},
		{from: web, to: orders, port: 8080, service: "shop/orders", daysAgo: 3},
		{from: orders, to: redis, port: 6379, service: "shop/redis"},
		{from: orders, to: payments, port: 443},
		{from: web, to: coreDNS, port: 53, proto: "UDP"},
		{from: prometheus, to: web, port: 9090},
		{from: prometheus, to: orders, port: 9090},
		{from: prometheus, to: redis, port: 9090},
	}
)

func namesOf(r suggest.Result) (names []string) {
	for _, o := range r.Objects {
		names = append(names, o.String())
	}
	return names
}

func TestEachRuleHasItsEvidenceBesideIt(t *testing.T) {
	for _, kind := range []string{"NetworkPolicy", "CiliumNetworkPolicy"} {
		text := yamlOf(t, suggestFor(t, nil, suggest.Options{DNS: true, Kind: kind}, shop...))
		assert.Regexp(t, `\n    # Service shop/orders, seen on 2 days\n    - to`, text)
		assert.Regexp(t, `\n    # shop/web, seen on 2 days\n    - from`, text)
		assert.NotRegexp(t, `(?m)^ *[^ #\n].*\n    - [a-z{]`, text, "a rule without a comment")

		again, err := yamltext.Format([]byte(text))
		require.NoError(t, err)
		assert.Equal(t, text, string(again))
	}
}

func TestAPatternReplacesTheNamesThatItCovers(t *testing.T) {
	// Only the history makes patterns, so the names go straight into its rows.
	suggestForNames := func(ports map[string]uint16) suggest.Result {
		var rows []*history.Row
		for i, name := range slices.Sorted(maps.Keys(ports)) {
			row := recordOf(false, call{from: web, to: entity(fmt.Sprint("203.0.113.", i+1), "world-ipv4"), port: ports[name]}).Rows()[0]
			row.To = &history.End{Labels: row.To.Labels, Names: []string{name}}
			rows = append(rows, row)
		}

		r, err := suggest.FromHistory(traffic.Join(rows), nil, suggest.Options{})
		require.NoError(t, err)
		return r
	}

	r := suggestForNames(map[string]uint16{"**.a.test": 443, "x.a.test": 443, "y.a.test": 22, "b.test": 443})
	assert.NotContains(t, yamlOf(t, r), "matchName: x.a.test")
	assert.Contains(t, yamlOf(t, r), "matchName: y.a.test")
	assert.Contains(t, yamlOf(t, r), "matchName: b.test")
	assert.Empty(t, r.Warnings)

	r = suggestForNames(map[string]uint16{"*": 443, "x.a.test": 443})
	assert.NotContains(t, yamlOf(t, r), "matchName")
	assert.Regexp(t, `shop/web: .*matchPattern: "\*"`, fmt.Sprint(r.Warnings))
}

func TestPrintedPoliciesKeepTheirNamesAndKinds(t *testing.T) {
	r := suggestFor(t, nil, suggest.Options{DNS: true}, shop...)
	assert.Equal(t, []string{
		"NetworkPolicy kube-system/suggested-kube-dns",
		"NetworkPolicy monitoring/suggested-prometheus",
		"CiliumNetworkPolicy shop/suggested-orders",
		"NetworkPolicy shop/suggested-redis",
		"NetworkPolicy shop/suggested-web",
	}, namesOf(r))
}

func TestTheOrderOfTheRecordChangesNoText(t *testing.T) {
	o := suggest.Options{DNS: true, Layout: proposal.Layout{Files: true, Shared: true, DefaultDeny: true}}
	first := suggestFor(t, nil, o, shop...)

	reversed := slices.Clone(shop)
	slices.Reverse(reversed)
	o.Layout.Existing = first.Objects
	second := suggestFor(t, nil, o, reversed...)
	assert.Equal(t, yamlOf(t, first), yamlOf(t, second))
	assert.Empty(t, second.Proposal.Superseded)
}

func TestReplacedObjectsKeepTheirNamesAndKinds(t *testing.T) {
	policy := func(name, selector string) string {
		return fmt.Sprintf("---\n{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: %s, namespace: shop}, spec: {podSelector: {matchLabels: {%s}}}}\n", name, selector)
	}
	existing, err := k8s.Decode([]byte(policy("mine", "app: other")+policy("suggested-41", "app: web, run: a")+
		policy("suggested-41-2", "app: web, run: b")+policy("suggested-orders", "app: orders")), "")
	require.NoError(t, err)

	r := suggestFor(t, nil, suggest.Options{Namespace: "shop", Layout: proposal.Layout{Files: true, Existing: existing}}, shop...)
	assert.Equal(t, []string{
		"CiliumNetworkPolicy shop/suggested-orders", // a NetworkPolicy cannot name the outside host
		"CiliumNetworkPolicy shop/suggested-redis",
		"NetworkPolicy shop/suggested-41",
	}, namesOf(r))
	assert.Equal(t, "[NetworkPolicy shop/suggested-orders NetworkPolicy shop/suggested-41-2]", fmt.Sprint(r.Proposal.Superseded))
}

func TestSharedRulesCoverANewApplicationAndIsolateNoPod(t *testing.T) {
	r := suggestFor(t, nil, suggest.Options{DNS: true, Layout: proposal.Layout{Shared: true}}, shop...)
	wishlist := app("shop/wishlist")
	assert.Empty(t, cut(t, r, shop...))
	assert.Empty(t, cut(t, r, call{from: prometheus, to: wishlist, port: 9090}, call{from: wishlist, to: outsider, port: 1}, call{from: stranger, to: wishlist, port: 1}))
	assert.NotEmpty(t, cut(t, r, call{from: prometheus, to: redis, port: 6379}))
	assert.NotEmpty(t, cut(t, r, call{from: stranger, to: web, port: 9090}))
	assert.Equal(t, 2, strings.Count(yamlOf(t, r), `"9090"`), "once at each end")

	// toFQDNs needs the answers, so the shared rule must not take the queries past the proxy.
	query := traffic.Join(recordOf(true, call{from: orders, to: coreDNS, port: 53, proto: "UDP"}).Rows())
	proxied := false
	_, err := replay.Judge(query, simulate.Sketch{Cluster: "default", Policies: translate(t, r.Objects)}, func(_ *traffic.Connection, v replay.Verdict) {
		proxied = v.Egress.Proxy != nil
	})
	require.NoError(t, err)
	assert.True(t, proxied)
}

func TestAPublicClientIsNoScraper(t *testing.T) {
	r := suggestFor(t, nil, suggest.Options{Layout: proposal.Layout{Shared: true}}, append(slices.Clone(shop), call{from: outsider, to: prometheus, port: 443})...)
	assert.NotEmpty(t, cut(t, r, call{from: prometheus, to: app("shop/wishlist"), port: 9090}))
}

func TestWhatStaysOpenIsListedAndDefaultDenyClosesIt(t *testing.T) {
	cluster := clusterOf(t, deployment("shop/idle", ""), service("shop/idle", "type: NodePort, ports: [{port: 80}]"),
		`{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: redis, namespace: shop},
  spec: {podSelector: {matchLabels: {app: redis}}, ingress: [{ports: [{port: 6379}]}]}}`)
	idle := app("shop/idle")
	open := []call{
		{from: stranger, to: prometheus, port: 9090},
		{from: stranger, to: idle, port: 6060},
		{from: redis, to: outsider, port: 443},
		{from: app("shop/new"), to: outsider, port: 443},
	}

	r := suggestFor(t, cluster, suggest.Options{DNS: true}, shop...)
	assert.Empty(t, cut(t, r, open...))
	assert.Subset(t, r.Proposal.Open, []string{
		"the ingress of monitoring/prometheus, shop/idle",
		"the egress of kube-system/coredns, shop/idle, shop/redis",
		"NetworkPolicy shop/redis allows everybody on 6379/TCP at the ingress of shop/redis",
	})

	r = suggestFor(t, cluster, suggest.Options{DNS: true, Layout: proposal.Layout{DefaultDeny: true}}, shop...)
	assert.Len(t, cut(t, r, open...), len(open))
	assert.Empty(t, cut(t, r, shop...))
	assert.Empty(t, cut(t, r, call{from: outsider, to: idle, port: 80}, call{from: app("shop/new"), to: coreDNS, port: 53}))
	assert.NotContains(t, fmt.Sprint(r.Proposal.Open), "shop/idle")
	assert.Regexp(t, `no recorded connection.*: shop/idle`, fmt.Sprint(r.Warnings))
}

func TestAClientOfHeadlessServicesIsNoScraper(t *testing.T) {
	var objects []string
	var calls []call
	for _, name := range []string{"data/a", "data/b", "data/c"} {
		objects = append(objects, deployment(name, ""), service(name, "clusterIP: None, ports: [{name: sql, port: 5432}, {name: metrics, port: 9187}]"))
		calls = append(calls, call{from: web, to: app(name), port: 5432}, call{from: prometheus, to: app(name), port: 9187})
	}

	r := suggestFor(t, clusterOf(t, objects...), suggest.Options{Layout: proposal.Layout{Shared: true}}, calls...)
	assert.Empty(t, cut(t, r, append(calls, call{from: prometheus, to: app("data/new"), port: 9187})...))
	assert.NotEmpty(t, cut(t, r, call{from: web, to: app("data/new"), port: 5432}))
	assert.Contains(t, r.Proposal.Open, "9187/TCP of all pods in data, for monitoring/prometheus, which --shared takes for a scraper")
}

func TestAnEarlierDefaultDenyCountsWithoutItsFlag(t *testing.T) {
	cluster := clusterOf(t, deployment("shop/idle", ""))
	first := suggestFor(t, cluster, suggest.Options{Namespace: "shop", Layout: proposal.Layout{DefaultDeny: true}}, shop...)

	o := suggest.Options{Namespace: "shop", Layout: proposal.Layout{Existing: first.Objects}}
	second := suggestFor(t, cluster, o, shop...)
	assert.Regexp(t, `no recorded connection.*: shop/idle`, fmt.Sprint(second.Warnings))
	assert.Equal(t, first.Proposal.Open, second.Proposal.Open)

	o.Namespace = ""
	assert.Contains(t, fmt.Sprint(suggestFor(t, cluster, o, shop...).Proposal.Open), "in new namespaces and in kube-system, monitoring;")
}

func TestARuleThatLiftsTheUsersListOfDNSNamesGetsAWarning(t *testing.T) {
	warningsBeside := func(pattern string) string {
		cluster := clusterOf(t, `{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: lookups, namespace: shop}, spec: {endpointSelector: {},
  egress: [{toEntities: [cluster], toPorts: [{ports: [{port: "53"}], rules: {dns: [{matchPattern: "`+pattern+`"}]}}]}]}}`)
		return fmt.Sprint(suggestFor(t, cluster, suggest.Options{DNS: true}, shop...).Warnings)
	}

	assert.Contains(t, warningsBeside("*.example.test"), "shop/orders gets a rule for all DNS names, although CiliumNetworkPolicy shop/lookups")
	assert.NotContains(t, warningsBeside("*"), "all DNS names")
}
