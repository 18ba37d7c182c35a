package suggest_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/weirnet/weir/offline/suggest"
)

func TestCalicosPoliciesAreNamedButNotReliedOn(t *testing.T) {
	cluster := clusterOf(t, "{apiVersion: projectcalico.org/v3, kind: Tier, metadata: {name: first}, spec: {order: 1}}",
		`{apiVersion: projectcalico.org/v3, kind: NetworkPolicy, metadata: {name: redis, namespace: shop},
  spec: {tier: first, order: 5, selector: app == 'redis', egress: [{action: Allow}]}}`)

	open := suggestFor(t, cluster, suggest.Options{DNS: true}, shop...).Proposal.Open
	assert.Contains(t, open, "CalicoNetworkPolicy shop/redis allows everybody at the egress of shop/redis")
	assert.Contains(t, open, "the egress of kube-system/coredns, shop/redis")
	assert.Contains(t, fmt.Sprint(open), "see CalicoNetworkPolicy shop/redis (tier first, order 5)")
}
