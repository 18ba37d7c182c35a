package mesh

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

const (
	webPort = "ports: [{name: web, port: 80}]"
	ownWeb  = "{fromEndpoints: [{matchLabels: {app: web}}]}"
)

// exporting returns a site that has exported the Service api. A lower n has the older export.
func exporting(name string, n int, spec, objects string) JoinSide {
	c := joinSide(name, n, objects+"{apiVersion: v1, kind: Service, metadata: {name: api, namespace: shop}, spec: {selector: {app: api}, "+spec+"}}")
	c.Exports = []Export{{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "api", CreationTimestamp: metav1.Unix(int64(n), 0)}}}
	return c
}

func TestAnImportWhoseNewBackendsDenyItsClientsIsAChange(t *testing.T) {
	for name, rule := range map[string]string{
		"a plain rule": ownWeb,
		"an HTTP rule": `{fromEndpoints: [{matchLabels: {app: web}}], toPorts: [{ports: [{port: "80", protocol: TCP}], rules: {http: [{method: GET}]}}]}`,
	} {
		t.Run(name, func(t *testing.T) {
			policy := apiPolicy("ingress: [" + rule + "]")
			preview, err := PreviewJoin(exporting("east", 1, webPort, policy), exporting("west", 2, webPort, policy))
			require.NoError(t, err)
			require.Regexp(t, `shop/web@east[^:]* to svc:shop/api.clusterset@east:80/TCP fail`, fmt.Sprint(preview.Changes))
			require.Regexp(t, `shop/web@west[^:]* to svc:shop/api.clusterset@west:80/TCP fail`, fmt.Sprint(preview.Changes))
		})
	}
}

func TestAnOlderExportThatOverrulesAnImportIsAChange(t *testing.T) {
	for older, effect := range map[string]string{
		webPort:                                    "",
		"ports: [{name: admin, port: 81}]":         "",
		"ports: [{name: web, port: 8080}]":         "loses the port 80/TCP",
		"ports: [{port: 8080}]":                    "loses the port 80/TCP",
		"ports: [{name: http, port: 80}]":          "loses its present backends for the port 80/TCP",
		webPort + ", clusterIP: None":              "loses its cluster IP",
		webPort + ", internalTrafficPolicy: Local": "gets another internalTrafficPolicy",
	} {
		t.Run(older, func(t *testing.T) {
			var want []JoinChange
			if effect != "" {
				want = []JoinChange{{Text: "the ServiceImport shop/api@east " + effect + ", because the export in west is older; make the exported Services equal"}}
			}

			preview, err := PreviewJoin(exporting("east", 2, webPort, ""), exporting("west", 1, older, ""))
			require.NoError(t, err)
			require.Equal(t, want, preview.Changes)
		})
	}
}

func TestAnImportFromAThirdClusterMayBeOverruledToo(t *testing.T) {
	const derived = `{apiVersion: v1, kind: Service, spec: {` + webPort + `}, metadata: {name: import-api-1, namespace: shop,
  labels: {weir.net/mesh-service: clusterset, multicluster.kubernetes.io/service-name: api}}}`

	preview, err := PreviewJoin(joinSide("east", 1, derived), exporting("west", 2, "ports: [{port: 81}]", ""))
	require.NoError(t, err)
	require.Contains(t, fmt.Sprint(preview.Changes), "shop/api@east loses the port 80/TCP, if the export in west is the oldest")
}

func TestJoinedClustersNameTheClientsThatOnlyTheirOwnClusterAdmits(t *testing.T) {
	const allPods, allNodes = "{fromEntities: [cluster-mesh]}", "{fromCIDR: [198.19.0.0/16]}"
	for rules, want := range map[string]string{
		ownWeb + ", " + allNodes:  "connections of shop/web@east to",
		allPods:                   "connections of n1@east to",
		allPods + ", " + allNodes: "[]",
	} {
		policy := apiPolicy("ingress: [" + rules + "]")
		broken, err := BrokenServices(exporting("east", 1, webPort, policy), exporting("west", 2, webPort, policy))
		require.NoError(t, err)
		require.Contains(t, fmt.Sprint(broken), want, rules)
	}
}

func TestAJoinSaysThatItResetsMasqueradedConnections(t *testing.T) {
	preview, err := PreviewJoin(joinSide("east", 1, ""), joinSide("west", 2, ""))
	require.NoError(t, err)
	require.Contains(t, fmt.Sprint(preview.Notes), "open connections to its node ports and hostNetwork pods will be reset")
}
