package changes

import (
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestEachGuessMatchesItsExampleButNotItsNearMiss(t *testing.T) {
	for _, g := range []struct {
		guess             *regexp.Regexp
		example, nearMiss string
	}{
		{policyWord, ".metrics.networkPolicy.enabled", ".image.pullPolicy"},
		{policyKey, "  extraNetworkPolicies:", "  kind: NetworkPolicy"},
		{subjectKey, "podSelector", "nodeSelector"},
		{rulesKey, "egress", "ingressClassName"},
		{engineField, ".data.enable-policy", ".data.enable-ipv6"},
		{valuesField, ".spec.source.helm.values", ".spec.valuesFrom"},
		{labelPath, ".controller.podLabels.team", ".service.labels.team"},
		{labelField, ".worker.extraLabels.team", ".worker.labelSelector.team"},
		{listedLabel, ".podLabels[0].name", ".env[0].name"},
		{labelInPath, "/metadata/labels/team", "/metadata/annotations/team"},
		{withoutPods, "serviceMonitor", "server"},
		{mutation, ".spec.rules[0].mutate.patchesJson6902", ".spec.rules[0].validate.message"},
		{nameField, ".redis.fullnameOverride", ".redis.name"},
		{accountField, ".serviceAccount.name", ".serviceAccount.create"},
		{namespaceField, ".grafana.namespaceOverride", ".serviceMonitor.namespace"},
		{hostNetworkField, ".controller.hostNetwork", ".controller.hostPort"},
		{podField, ".spec.instances", ".spec.secretName"},
		{harmlessField, ".spec.image.tag", ".spec.port"},
	} {
		require.Regexp(t, g.guess, g.example)
		require.NotRegexp(t, g.guess, g.nearMiss)
	}
}
