package suggest_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/offline/proposal"
	"github.com/weirnet/weir/offline/suggest"
	"github.com/weirnet/weir/pkg/policy/k8s"
)

var (
	cloudDNS  = entity("169.254.77.53", "world-ipv4")
	publicDNS = entity("198.51.100.8", "world-ipv4")

	// quietCall is that of a workload whose queries preceded the record.
	quietCall = call{from: orders, to: redis, port: 6379}

	dnsLayouts = map[string]suggest.Options{
		"one policy each": {DNS: true},
		"NetworkPolicies": {DNS: true, Kind: k8s.KindNetworkPolicy},
		"shared":          {DNS: true, Layout: proposal.Layout{Files: true, Shared: true}},
		"default deny":    {DNS: true, Layout: proposal.Layout{Files: true, DefaultDeny: true}},
	}
)

func query(from, server gen.EventPeer) call {
	return call{from: from, to: server, port: 53, proto: "UDP"}
}

func TestEveryPodMayAskTheNameServerOfTheRecordButOnlyOnPort53(t *testing.T) {
	servers := []struct {
		name, service string
		peer          gen.EventPeer
	}{
		{name: "169.254.77.53", peer: cloudDNS},
		{name: "169.254.77.54", peer: entity("169.254.77.54", "world-ipv4", "metadata.example.test")},
		{name: "169.254.77.55", peer: entity("169.254.77.55", "host")},
		{name: "the pod's own node", peer: entity("172.20.0.10", "host")},
		{name: "the nodes", peer: entity("192.0.2.2", "remote-node"), service: "kube-system/dns"},
		{name: "kube-system/deployment/resolver", peer: app("kube-system/resolver"), service: "kube-system/dns"},
	}

	for _, server := range servers {
		for layout, o := range dnsLayouts {
			t.Run(server.name+", "+layout, func(t *testing.T) {
				recorded := query(web, server.peer)
				recorded.service = server.service
				recorded.viaService = server.service != ""
				r := suggestFor(t, nil, o, recorded, query(redis, coreDNS), quietCall)

				assert.Empty(t, cut(t, r, recorded, query(orders, server.peer), call{from: orders, to: server.peer, port: 53}, query(orders, coreDNS)))
				assert.NotEmpty(t, cut(t, r, call{from: orders, to: server.peer, port: 80}))
				assert.NotEmpty(t, cut(t, r, call{from: web, to: server.peer, port: 80}))
				assert.Contains(t, fmt.Sprint(r.Proposal.Notes), "recorded pods ask "+server.name+" for names")
			})
		}
	}
}

func TestAServerThatIsNotTheClustersOpensNothingForOtherPods(t *testing.T) {
	ofTenant := query(web, app("blog/resolver"))
	ofTenant.service = "blog/resolver"

	for name, recorded := range map[string]call{
		"a public one":                   query(web, publicDNS),
		"the upstream of the cluster's":  query(coreDNS, cloudDNS),
		"another node":                   query(web, entity("192.0.2.2", "remote-node")),
		"the pod of a tenant":            ofTenant,
		"a system pod without a Service": query(web, app("kube-system/metrics")),
	} {
		t.Run(name, func(t *testing.T) {
			r := suggestFor(t, nil, dnsLayouts["shared"], recorded, query(web, coreDNS), quietCall)
			assert.Empty(t, cut(t, r, recorded))
			assert.NotContains(t, fmt.Sprint(r.Notes, r.Warnings), "recorded pods ask")
			assert.NotEmpty(t, cut(t, r, query(orders, recorded.to)))
		})
	}
}

func TestACacheIsANameServerOfItsOwnIfItsServiceHasNoPod(t *testing.T) {
	const (
		kubeDNS = `{kind: Service, metadata: {name: kube-dns, namespace: kube-system}, spec: {selector: {k8s-app: kube-dns}, ports: [{port: 53}]}}`
		backend = `{kind: Pod, metadata: {name: coredns, namespace: kube-system, labels: {k8s-app: kube-dns}}}`
	)
	recorded := query(web, entity("172.20.0.10", "host"))
	recorded.service = "kube-system/kube-dns"

	r := suggestFor(t, clusterOf(t, kubeDNS), dnsLayouts["shared"], recorded, quietCall)
	assert.Empty(t, cut(t, r, query(orders, recorded.to)))

	r = suggestFor(t, clusterOf(t, kubeDNS, backend), dnsLayouts["shared"], recorded, quietCall)
	assert.NotContains(t, yamlOf(t, r), "host")
}

func TestARecordWithOnlyAnOutsideNameServerGetsAWarning(t *testing.T) {
	r := suggestFor(t, nil, dnsLayouts["shared"], query(web, publicDNS), quietCall)
	assert.Contains(t, fmt.Sprint(r.Warnings), "only the workloads that asked 198.51.100.8 may do so")

	r = suggestFor(t, nil, dnsLayouts["shared"], query(web, publicDNS), query(web, cloudDNS), quietCall)
	assert.Empty(t, r.Warnings)
}

func TestAScanOfLinkLocalAddressesDoesNotDisplaceTheNameServer(t *testing.T) {
	calls := []call{query(web, cloudDNS), query(redis, cloudDNS), quietCall}
	for i := range 20 {
		calls = append(calls, query(prometheus, entity(fmt.Sprint("169.254.1.", 10+i), "world-ipv4")))
	}

	r := suggestFor(t, nil, dnsLayouts["shared"], calls...)
	assert.Empty(t, cut(t, r, slices.Concat(calls, []call{query(orders, cloudDNS)})...))
	assert.NotEmpty(t, cut(t, r, query(orders, entity("169.254.1.29", "world-ipv4"))))
}

func TestALaterRunAddsANewNameServerOnce(t *testing.T) {
	for layout, o := range dnsLayouts {
		t.Run(layout, func(t *testing.T) {
			earlier := suggestFor(t, nil, o, shop...).Objects
			o.Layout.Grow = true
			o.Layout.Existing = earlier

			r := suggestFor(t, nil, o, query(web, cloudDNS))
			assert.Empty(t, cut(t, r, query(web, cloudDNS), query(orders, cloudDNS), query(prometheus, coreDNS)))
			assert.NotEmpty(t, cut(t, r, call{from: orders, to: cloudDNS, port: 80}))
			assert.ElementsMatch(t, namesOf(suggest.Result{Objects: earlier}), namesOf(r))

			o.Layout.Existing = r.Objects
			for _, p := range suggestFor(t, nil, o, query(web, cloudDNS)).Proposal.Policies {
				assert.Zero(t, p.Added, p.Name)
			}
		})
	}
}

func TestANewNameServerFollowsTheUsersEditsOfTheDNSRule(t *testing.T) {
	files := proposal.Layout{Files: true}

	limited := edited(t, files, `matchPattern: '*'`, "matchName: pay.example.test")
	r := suggestFor(t, nil, growing(limited, files), query(web, cloudDNS))
	assert.Regexp(t, `(?s)name: suggested-orders\n[^-]*(-[^-]+)*169\.254\.77\.53/32[^#]*matchName: pay\.example\.test`, yamlOf(t, r))

	removed := edited(t, files, "k8s-app: kube-dns", "k8s-app: other")
	r = suggestFor(t, nil, growing(removed, files), query(web, cloudDNS))
	assert.NotEmpty(t, cut(t, r, query(orders, cloudDNS)))
}
