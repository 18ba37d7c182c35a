package suggest_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/offline/proposal"
	"github.com/weirnet/weir/offline/suggest"
	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/pkg/policy/clauses"
	"github.com/weirnet/weir/pkg/policy/k8s"
)

// growing returns the options of a run that keeps some policies.
func growing(earlier []k8s.Object, layout proposal.Layout) suggest.Options {
	layout.Grow, layout.Existing = true, earlier
	return suggest.Options{DNS: true, Layout: layout}
}

// edited returns a first suggestion for the shop, after the user has replaced some text in it.
func edited(t *testing.T, layout proposal.Layout, replacements ...string) []k8s.Object {
	text := yamlOf(t, suggestFor(t, nil, suggest.Options{DNS: true, Layout: layout}, shop...))
	for i := 0; i < len(replacements); i += 2 {
		require.Contains(t, text, replacements[i])
	}

	objects, err := k8s.Decode([]byte(strings.NewReplacer(replacements...).Replace(text)), "")
	require.NoError(t, err)
	return objects
}

// gained describes what a result says beyond some earlier policies.
func gained(t *testing.T, earlier []k8s.Object, r suggest.Result) (lines []string) {
	for _, c := range clauses.Without(clauses.Of(translate(t, r.Objects)...), clauses.Of(translate(t, earlier)...)) {
		lines = append(lines, fmt.Sprintf("%s: %s", c.Policy.Resource.Name, c))
	}
	return lines
}

func TestALaterRunAddsOnlyWhatIsMissing(t *testing.T) {
	earlier := edited(t, proposal.Layout{Files: true})
	r := suggestFor(t, nil, growing(earlier, proposal.Layout{Files: true}), shop[0], call{from: web, to: redis, port: 6379})

	assert.Equal(t, []string{
		"suggested-redis: shop/app=web -> shop/app=redis on 6379/TCP",
		"suggested-web: shop/app=web -> shop/app=redis on 6379/TCP",
	}, gained(t, earlier, r))
	assert.Empty(t, cut(t, r, shop...))
}

func TestALaterRunKeepsTheUsersEdits(t *testing.T) {
	earlier := edited(t, proposal.Layout{Files: true},
		"matchName: pay.example.test", "matchPattern: '*.example.test'",
		`port: "6379"`, `{port: "6000", endPort: 7000}`+"\n            - port: \"1\"")

	other := entity("203.0.113.6", "world-ipv4", "tax.example.test")
	r := suggestFor(t, nil, growing(earlier, proposal.Layout{Files: true}), append(slices.Clone(shop), call{from: orders, to: other, port: 443})...)
	assert.Empty(t, gained(t, earlier, r))
}

func TestALaterRunLeavesAnOpenDirectionOpen(t *testing.T) {
	earlier := edited(t, proposal.Layout{Files: true})
	calls := append(slices.Clone(shop), call{from: redis, to: outsider, port: 443})

	r := suggestFor(t, nil, growing(earlier, proposal.Layout{Files: true}), calls...)
	assert.Empty(t, gained(t, earlier, r))
	assert.Contains(t, r.Proposal.Open, "the egress of kube-system/coredns, shop/redis")

	r = suggestFor(t, nil, growing(earlier, proposal.Layout{Files: true, DefaultDeny: true}), calls...)
	assert.Empty(t, cut(t, r, calls...))
	assert.NotEmpty(t, cut(t, r, call{from: redis, to: outsider, port: 80}))
}

func TestALaterRunAddsNothingForACallThatWasDeniedLast(t *testing.T) {
	earlier := edited(t, proposal.Layout{Files: true})
	closed := call{from: web, to: redis, port: 6379}
	o := growing(earlier, proposal.Layout{Closed: traffic.Closed{"shop/web -> shop/redis 6379/TCP": true}})

	assert.Empty(t, gained(t, earlier, suggestFor(t, nil, o, append(slices.Clone(shop), closed)...)))
}

func TestANameForANetworkPolicyGetsASecondPolicyWithItsLookups(t *testing.T) {
	earlier := edited(t, proposal.Layout{})
	r := suggestFor(t, nil, growing(earlier, proposal.Layout{}), call{from: web, to: payments, port: 443})

	assert.ElementsMatch(t, []string{
		"suggested-web-2: shop/app=web -> pay.example.test on 443/TCP",
		"suggested-web-2: shop/app=web -> kube-system/k8s-app=kube-dns on 53/TCP *",
		"suggested-web-2: shop/app=web -> kube-system/k8s-app=kube-dns on 53/UDP *",
	}, gained(t, earlier, r))
	assert.Empty(t, r.Proposal.Superseded)
}

func TestANewNameDoesNotLiftAListOfLookups(t *testing.T) {
	earlier := edited(t, proposal.Layout{Files: true}, "matchPattern: '*'", "matchName: pay.example.test")
	tax := entity("203.0.113.6", "world-ipv4", "tax.example.test")
	lines := gained(t, earlier, suggestFor(t, nil, growing(earlier, proposal.Layout{}), append(slices.Clone(shop), call{from: orders, to: tax, port: 443})...))

	assert.Contains(t, lines, "suggested-orders: shop/app=orders -> kube-system/k8s-app=kube-dns on 53/UDP tax.example.test")
	assert.NotContains(t, fmt.Sprint(lines), "*")
}

func TestLaterScrapesIsolateNoPodOfTheNamespace(t *testing.T) {
	layout := proposal.Layout{Shared: true}
	earlier := suggestFor(t, nil, suggest.Options{DNS: true, Layout: layout}, shop[:5]...).Objects
	r := suggestFor(t, nil, growing(earlier, layout), shop...)

	assert.Empty(t, cut(t, r, shop...))
	assert.Empty(t, cut(t, r, call{from: stranger, to: app("shop/new"), port: 80}))
}

func TestAPolicyOfTheClusterIsPrintedWithoutTheFieldsOfItsServer(t *testing.T) {
	cluster := clusterOf(t, `{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy,
  metadata: {name: suggested-report, namespace: shop, uid: a, resourceVersion: "7", labels: {team: red}},
  spec: {podSelector: {matchLabels: {app: report}}, ingress: [{ports: [{port: 80}]}]}}`)

	text := yamlOf(t, suggestFor(t, cluster, growing(nil, proposal.Layout{}), shop...))
	assert.Regexp(t, `(?s)name: suggested-report.*team: red.*# kept from an earlier suggestion\n +- ports`, text)
	assert.NotRegexp(t, "uid|resourceVersion", text)
}

func TestLaterRunsLoseNothingAllowTheirRecordAndThenRest(t *testing.T) {
	pods := []gen.EventPeer{web, orders, redis, prometheus, app("shop/web", "component=worker"), app("bank/ledger")}
	others := []gen.EventPeer{payments, outsider, coreDNS}
	calls := rapid.SliceOfN(rapid.Custom(func(t *rapid.T) call {
		return call{
			from: rapid.SampledFrom(pods).Draw(t, "from"),
			to:   rapid.SampledFrom(slices.Concat(pods, others)).Draw(t, "to"),
			port: rapid.SampledFrom([]uint16{443, 9090}).Draw(t, "port"),
		}
	}), 1, 8)

	rapid.Check(t, func(rt *rapid.T) {
		var earlier []k8s.Object
		for range 3 {
			record := calls.Draw(rt, "record")
			layout := proposal.Layout{Files: rapid.Bool().Draw(rt, "files"), Shared: rapid.Bool().Draw(rt, "shared"), DefaultDeny: rapid.Bool().Draw(rt, "deny")}
			r := suggestFor(t, nil, growing(earlier, layout), record...)

			require.Empty(rt, clauses.Without(clauses.Of(translate(t, earlier)...), clauses.Of(translate(t, r.Objects)...)))
			require.Empty(rt, cut(t, r, record...))
			require.Empty(rt, gained(t, r.Objects, suggestFor(t, nil, growing(r.Objects, layout), record...)))
			earlier = r.Objects
		}
	})
}

func TestALaterRunServesAnEarlierPolicyThatSelectsOnlySomePodsOfAWorkload(t *testing.T) {
	worker := app("shop/web", "component=worker")

	var earlier []k8s.Object
	for _, c := range []call{{from: orders, to: worker, port: 443}, {from: web, to: orders, port: 443}, {from: web, to: worker, port: 443}} {
		r := suggestFor(t, nil, growing(earlier, proposal.Layout{}), c)
		assert.Empty(t, cut(t, r, c))
		earlier = r.Objects
	}
}

func TestAFirstPolicyAdmitsThePeersWhoseKeptRulesNameIt(t *testing.T) {
	report := app("shop/report")
	rare := []call{{from: web, to: report, port: 8080}, {from: report, to: redis, port: 6379}}
	earlier := suggestFor(t, nil, suggest.Options{DNS: true}, rare...).Objects
	earlier = slices.DeleteFunc(earlier, func(o k8s.Object) bool { return o.Name == "suggested-report" })
	require.Len(t, earlier, 2)

	for _, namespace := range []string{"", "shop"} {
		options := growing(earlier, proposal.Layout{Files: true})
		options.Namespace = namespace
		r := suggestFor(t, nil, options, call{from: prometheus, to: report, port: 9090}, call{from: report, to: outsider, port: 443})

		assert.Empty(t, cut(t, r, rare...))
		assert.Len(t, cut(t, r, call{from: web, to: report, port: 9090}, call{from: orders, to: report, port: 8080}), 2)
	}
}

func TestAFirstPolicyNamesAKeptRuleThatItCannotRepeat(t *testing.T) {
	earlier, err := k8s.Decode([]byte(`---
{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: suggested-web, namespace: shop},
  spec: {podSelector: {matchLabels: {app: web}}, egress: [{to: [{podSelector: {matchLabels: {app: redis}}}], ports: [{port: redis}]}]}}`), "")
	require.NoError(t, err)

	r := suggestFor(t, nil, growing(earlier, proposal.Layout{}), call{from: orders, to: redis, port: 6379})
	assert.Contains(t, fmt.Sprint(r.Warnings), "shop/redis gets isolated, which may cut what NetworkPolicy shop/suggested-web egress[0]")
}
