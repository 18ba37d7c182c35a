package recording

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/offline/suggest"
	"github.com/weirnet/weir/pkg/policy/k8s"
)

func TestARuleOfAnotherNamespaceGivesAWarningAndNoRule(t *testing.T) {
	const peers = `[{namespaceSelector: {}, podSelector: {matchLabels: {app: postgres}}}]`
	for name, c := range map[string]struct{ rule, call string }{
		"its egress":  {`egress: [{to: ` + peers + `, ports: [{port: 8080}]}]`, "team-c/app team-d/postgres 8080"},
		"its ingress": {`ingress: [{from: ` + peers + `, ports: [{port: 8080}]}]`, "team-d/postgres team-c/app 8080"},
	} {
		t.Run(name, func(t *testing.T) {
			foreign, err := k8s.Decode([]byte(`{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy,
  metadata: {namespace: team-c, name: suggested-app}, spec: {podSelector: {matchLabels: {app: app}}, `+c.rule+`}}`), "")
			require.NoError(t, err)
			o := after(suggest.Result{Objects: foreign})
			o.Namespace = "team-d"
			own := []string{"team-d/app team-d/postgres 8080", "team-d/postgres team-d/archive 443"}

			r := suggestion(t, nil, o, own...)
			assert.True(t, allows(t, r, own[0]))
			assert.False(t, allows(t, r, c.call))
			assert.Contains(t, fmt.Sprint(r.Warnings), "team-d/postgres gets isolated, which may cut what NetworkPolicy team-c/suggested-app")

			recorded := suggestion(t, nil, o, append(own, c.call)...)
			assert.True(t, allows(t, recorded, c.call))
			assert.NotContains(t, fmt.Sprint(recorded.Warnings), "gets isolated")
		})
	}
}

func TestAControllerIsNamedAndLeavesItsNamespaceOnlyIfItWasSeenTo(t *testing.T) {
	objects := []string{deployed("team-e/storefront", "NodePort")}
	for _, backend := range []string{"team-e/catalog", "team-e/search", "team-f/salaries", "team-g/blog"} {
		namespace, name, _ := strings.Cut(backend, "/")
		route := strings.Replace(ingressTo(name, "nginx"), "shop", namespace, 1)
		objects = append(objects, deployed(backend, "ClusterIP"), route)
	}
	cluster := clusterWith(t, objects...)
	calls := []string{"team-e/storefront team-e/catalog 8080", "ops/cron team-f/salaries 9000"}
	const guess = ", for team-e/storefront, which is taken for the controller of their routes"

	local := suggestion(t, cluster, suggest.Options{}, calls...)
	assert.False(t, allows(t, local, "team-e/storefront team-f/salaries 8080"))
	assert.True(t, allows(t, local, "team-e/storefront team-e/search 8080"))
	assert.Contains(t, local.Proposal.Open, "the backends of team-e/search"+guess)

	shared := suggestion(t, cluster, suggest.Options{}, append(calls, "team-e/storefront team-g/blog 8080")...)
	assert.True(t, allows(t, shared, "team-e/storefront team-f/salaries 8080"))
	assert.Contains(t, shared.Proposal.Open, "the backends of team-e/search, team-f/salaries"+guess)
}

func TestASuggestionForOneNamespaceNamesTheGroupThatItAdmits(t *testing.T) {
	o := after(suggestion(t, nil, after(suggest.Result{}, previews...), callsOf("pr-101")...))
	o.Namespace = "data"

	r := suggestion(t, nil, o, "pr-101/cache data/db 5432")
	require.True(t, allows(t, r, "pr-102/cache data/db 5432"))
	assert.Contains(t, r.Proposal.Notes, "the ingress of data/db has rules for pods of all namespaces with the label purpose=preview, also of future ones")
}
