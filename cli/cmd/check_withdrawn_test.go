package cmd

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/offline/inventory"
	"github.com/weirnet/weir/offline/staged"
)

func TestOnlyTheWorkloadsThatLoseSomethingAreNoLongerAllowed(t *testing.T) {
	const (
		today = ", which CiliumNetworkPolicy data/all allows at ingress today"
		all   = "{}"
	)
	without := func(app string) string {
		return "{matchExpressions: [{key: app, operator: NotIn, values: [" + app + "]}]}"
	}
	isolating := func(app, rules string) string {
		return "\n---\n{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {namespace: data, name: chart}, " +
			"spec: {podSelector: {matchLabels: {app: " + app + "}}, ingress: [" + rules + "]}}"
	}
	policy := func(selector string) string {
		return "{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {namespace: data, name: all}, " +
			"spec: {endpointSelector: " + selector + ", ingress: [{fromEndpoints: [{}]}, {fromEntities: [remote-node]}]}}"
	}
	const onlyNodes = "{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {namespace: data, name: all}, " +
		"spec: {endpointSelector: {}, ingress: [{fromEntities: [remote-node]}]}}"

	for name, c := range map[string]struct {
		before, after string
		lacksCluster  bool
		want          []string
	}{
		"one workload leaves": {
			before: policy(all), after: policy(without("pg")) + isolating("pg", ""),
			want: []string{"data/*, remote-node -> data/pg on all ports" + today},
		},
		"it has no pod now": {
			before: policy(all), after: policy(without("report")) + isolating("report", ""),
			want: []string{"data/*, remote-node -> data/report on all ports" + today},
		},
		"only the record knows it": {
			before: policy(all), after: policy(without("migrate")) + isolating("migrate", ""),
			want: []string{"data/*, remote-node -> data/migrate on all ports" + today},
		},
		"its own policy keeps a part": {
			before: policy(all), after: policy(without("pg")) + isolating("pg", "{from: [{podSelector: {}}]}"),
			want: []string{"remote-node -> data/pg on all ports" + today},
		},
		"nothing isolates it then": {before: policy(all), after: policy(without("pg"))},
		"nobody leaves":            {before: policy(all), after: policy(without("other")) + isolating("other", "")},
		"one workload returns": {
			before: policy(without("pg")), after: policy(all),
			want: []string{"any other ingress of data/pg, which CiliumNetworkPolicy data/all would isolate"},
		},
		"all lose a rule": {
			before: policy(all), after: onlyNodes,
			want: []string{"data/* -> data/* on all ports" + today},
		},
		"all of a narrowed selector lose a rule": {
			before: policy(without("pg")) + isolating("pg", ""), after: onlyNodes + isolating("pg", ""),
			want: []string{"data/* -> data/bouncer, data/migrate, data/report on all ports" + today},
		},
		"the workloads are not known": {
			before: policy(without("pg")), after: policy(without("pg, other")) + isolating("other", ""), lacksCluster: true,
			want: []string{
				"any other ingress of data/app notin (other,pg), which CiliumNetworkPolicy data/all would isolate",
				"data/*, remote-node -> data/app!=pg on all ports" + today,
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newAdviceScene(t)
			s.saw(verdictsOf(scenePod("data/migrate-1", "Job/migrate", "app=migrate"), adviceWeb, 80))
			s.objects = sceneDeployment("data/pg", "") + sceneDeployment("data/bouncer", "") + `---
{kind: CronJob, metadata: {namespace: data, name: report}, spec: {jobTemplate: {spec: {template: {metadata: {labels: {app: report}}}}}}}`

			write(t, "policies/data/all.yaml", c.before)
			before := s.request("")
			write(t, "policies/data/all.yaml", c.after)
			check := staged.Check{Record: before.Record, InForce: before.Policies, Staged: s.request("").Policies}
			if !c.lacksCluster {
				check.Cluster, check.StartedAt = s.cluster(), func(inventory.Pod) time.Time { return recordedAt }
			}

			result, err := check.Run()
			require.NoError(t, err)
			assert.Equal(t, c.want, result.Withdrawn)
		})
	}
}
