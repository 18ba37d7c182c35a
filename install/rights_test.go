package install

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	rbacv1 "k8s.io/api/rbac/v1"

	"github.com/weirnet/weir/pkg/source/kinds"
	"github.com/weirnet/weir/test/box"
)

func TestTheRightsOfTheChartCoverTheTableOfKinds(t *testing.T) {
	allows := func(role, verb, group, resource string) bool {
		var r rbacv1.ClusterRole
		box.Manifest(t, "ClusterRole", role, &r)
		return slices.ContainsFunc(r.Rules, func(rule rbacv1.PolicyRule) bool {
			return slices.Contains(rule.Verbs, verb) && slices.Contains(rule.APIGroups, group) && slices.Contains(rule.Resources, resource)
		})
	}
	for _, k := range kinds.All {
		for _, verb := range []string{"list", "watch"} {
			assert.True(t, allows("weir", verb, k.Group, k.Resource), "the agent must %s %s", verb, k.Resource)
			assert.True(t, !k.Stored || allows("weir-operator", verb, k.Group, k.Resource), "the operator must %s %s", verb, k.Resource)
		}
		assert.Equal(t, k.HasStatus, allows("weir-operator", "update", k.Group, k.Resource+"/status"), "the operator and the status of %s", k.Resource)
	}
}
