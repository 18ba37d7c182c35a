package recording

import (
	"fmt"
	"os"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/offline/suggest"
)

// configuredCase lists all calls of a file, by what a suggestion says about them.
type configuredCase struct{ denied, possible, closed, silent []string }

var configuredCases = map[string]configuredCase{
	"forms": {
		denied: []string{"shop/deployment/api -> shop/db 5432 (env DATABASE_URL)"},
		silent: []string{
			"shop/deployment/api -> shop/cache 6379 (env CACHE_HOST)",
			"shop/deployment/api -> shop/queue 5672 (env AMQP)",
			"shop/deployment/api -> shop/tax 8080 (args of main)",
		},
	},
	"rare": {
		denied: []string{
			"shop/deployment/alerts -> shop/chat-bridge 8080 (ConfigMap alerts alerts.yml)",
			"shop/deployment/web-canary -> shop/db 5432 (env DB_HOST)",
			"shop/deployment/worker -> shop/db 5432 (env DB_HOST)",
		},
		possible: []string{
			"shop/deployment/alerts -> hooks.weir-sample.net 443 (ConfigMap alerts alerts.yml)",
			"shop/deployment/web -> login.weir-sample.net 443 (env OIDC_ISSUER)",
		},
		silent: []string{"shop/deployment/web -> shop/db 5432 (env DB_HOST)"},
	},
	"routes": {
		closed: []string{"shop/help 80 (Ingress site)", "shop/web 9090 (ServiceMonitor web)"},
		silent: []string{"shop/web 80 (Ingress site)"},
	},
	"no-calls": {
		silent: []string{
			"shop/web 8080 (Ingress site)",
			"shop/deployment/api -> shop/cache 6379 (env CACHE_URL)",
			"shop/deployment/api -> shop/db 5432 (env DB_HOST)",
			"shop/deployment/web -> shop/cache 6379 (env CACHE_URL)",
			"shop/deployment/web -> shop/db 5432 (env DB_HOST)",
		},
	},
	"tenant": {
		denied:   []string{"guest/deployment/app -> bank/ledger 8080 (env LEDGER_URL)"},
		possible: []string{"guest/deployment/app -> drop.weir-sample.net 443 (env UPLOAD_URL)"},
		silent:   []string{"bank/deployment/teller -> bank/ledger 8080 (env LEDGER_URL)"},
	},
}

func TestASuggestionWarnsOfConfiguredCallsThatWouldBeDenied(t *testing.T) {
	for name, want := range configuredCases {
		t.Run(name, func(t *testing.T) {
			text, err := os.ReadFile("testdata/configured/" + name + ".yaml")
			require.NoError(t, err)
			cluster := clusterWith(t, string(text))

			var found []string
			for _, call := range slices.Concat(cluster.ConfiguredCalls(), cluster.RouteCalls(nil), cluster.MonitorCalls()) {
				found = append(found, call.String())
			}
			assert.ElementsMatch(t, slices.Concat(want.denied, want.possible, want.closed, want.silent), found)

			r := suggestion(t, cluster, suggest.Options{DNS: true}, "other/a other/b 80")
			assert.Equal(t, want.denied, subjectsOf(t, r, "these calls are configured"))
			assert.Equal(t, want.possible, subjectsOf(t, r, "possible calls"))
			assert.Equal(t, want.closed, subjectsOf(t, r, "a route or a monitor"))
			assert.Len(t, r.Objects, 2, "no rule is written unasked")
			assert.NotContains(t, fmt.Sprint(r.Warnings, r.Notes), "hunter")
		})
	}
}

func ingressTo(service, class string) string {
	return fmt.Sprintf(`{kind: Ingress, metadata: {namespace: shop, name: %s},
  spec: {ingressClassName: %s, defaultBackend: {service: {name: %[1]s, port: {number: 80}}}}}`, service, class)
}

func httpRouteTo(namespace, service string) string {
	return fmt.Sprintf(`{kind: HTTPRoute, metadata: {namespace: %s, name: %s},
  spec: {parentRefs: [{namespace: edge, name: main}], rules: [{backendRefs: [{namespace: shop, name: %[2]s, port: 80}]}]}}`, namespace, service)
}

func TestAnUnvisitedBackendGetsARuleOnlyForItsKnownController(t *testing.T) {
	const visit = "edge/proxy shop/web 8080"
	const grant = `{kind: ReferenceGrant, metadata: {namespace: shop, name: a}, spec: {from: [{kind: HTTPRoute, namespace: guest}], to: [{kind: Service}]}}`
	const ownPolicy = `{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {namespace: shop, name: a}, spec: {podSelector: {}}}`
	oneClass := []string{ingressTo("web", "public"), ingressTo("admin", "public")}

	for name, c := range map[string]struct {
		routes, calls []string
		getsRule      bool
	}{
		"an Ingress":                     {oneClass, []string{visit}, true},
		"an HTTPRoute":                   {[]string{httpRouteTo("shop", "web"), httpRouteTo("shop", "admin")}, []string{visit}, true},
		"beside a client that is local":  {oneClass, []string{visit, "edge/prober shop/web 8080"}, true},
		"another class":                  {[]string{ingressTo("web", "public"), ingressTo("admin", "internal")}, []string{visit}, false},
		"a route of another namespace":   {[]string{httpRouteTo("shop", "web"), httpRouteTo("guest", "admin"), grant}, []string{visit}, false},
		"a public application":           {oneClass, []string{visit + " via"}, false},
		"a public scraper":               {oneClass, []string{visit, "edge/proxy shop/db 9100"}, false},
		"two candidates":                 {oneClass, []string{visit, "edge/other shop/web 8080", "192.0.2.9 edge/other 80"}, false},
		"a backend that the user closed": {append(oneClass, ownPolicy), []string{visit}, false},
	} {
		t.Run(name, func(t *testing.T) {
			workloads := []string{deployed("edge/proxy", "LoadBalancer"), deployed("shop/web", "ClusterIP"), deployed("shop/admin", "ClusterIP")}
			cluster := clusterWith(t, append(workloads, c.routes...)...)
			r := suggestion(t, cluster, suggest.Options{}, append(c.calls, "shop/cron shop/admin 9000")...)

			assert.Equal(t, c.getsRule, allows(t, r, "edge/proxy shop/admin 8080"))
			assert.Equal(t, c.getsRule, subjectsOf(t, r, "a route or a monitor") == nil)
		})
	}
}
