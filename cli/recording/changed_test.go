package recording

import (
	"encoding/json"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/offline/proposal"
	"github.com/weirnet/weir/offline/staged"
	"github.com/weirnet/weir/offline/suggest"
	"github.com/weirnet/weir/offline/traffic"
)

func TestARelabelledWorkloadKeepsItsCalls(t *testing.T) {
	calls := []string{"shop/api 198.51.100.7 443", "shop/api shop/db 80", "shop/web shop/api 80"}
	for kind, spec := range map[string]string{
		"Deployment": "{selector: {matchLabels: {app.kubernetes.io/name: api}}}",
		"CronJob":    "{schedule: '@daily', jobTemplate: {spec: {template: {metadata: {labels: {app.kubernetes.io/name: api}}}}}}",
	} {
		t.Run(kind, func(t *testing.T) {
			cluster := clusterWith(t, "{kind: "+kind+", metadata: {namespace: shop, name: api}, spec: "+spec+"}")
			record, next := recordWith(t, calls...), recordWith(t, calls...)
			record.Rows()[0].From.Workload = kind + "/api"
			nextLabels := next.Rows()[0].From.Labels
			nextLabels[slices.Index(nextLabels, "k8s:app=api")] = "k8s:app.kubernetes.io/name=api"

			result, err := staged.Check{Record: record, Cluster: cluster, Staged: policiesForCalls(t, calls...)}.Run()
			require.NoError(t, err)
			require.Len(t, result.Disruptions, 2, "the former rules of db and web do not match it")

			earlier := suggestion(t, nil, suggest.Options{}, calls...).Objects
			for _, layout := range []proposal.Layout{{}, {Grow: true, Existing: earlier}} {
				r, err := Recording{Record: record, Cluster: cluster}.Suggest(suggest.Options{Layout: layout})
				require.NoError(t, err)
				denied, err := staged.Unallowed(traffic.Join(next.Rows()), r.Objects, nil)
				require.NoError(t, err)
				require.Empty(t, denied)
			}
		})
	}
}

func TestARuleThatOnlyTheClusterHasIsNamed(t *testing.T) {
	const call = "shop/api 198.51.100.7 443"
	patched, err := json.Marshal(suggestion(t, nil, suggest.Options{}, call, "shop/api 203.0.113.9 22").Objects[0].Value)
	require.NoError(t, err)

	layout := proposal.Layout{Grow: true, Existing: suggestion(t, nil, suggest.Options{}, call).Objects}
	r := suggestion(t, clusterWith(t, string(patched)), suggest.Options{Layout: layout}, call)
	require.Regexp(t, "only the cluster's version of shop/suggested-api .*203.0.113.9", r.Warnings)
}
