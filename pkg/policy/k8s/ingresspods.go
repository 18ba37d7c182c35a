package k8s

import (
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/api"
	"github.com/weirnet/weir/pkg/policy/types"
)

// ingressRuleName shows in explanations and flows that the setting has widened a rule.
const ingressRuleName = "with ingress-pods"

// gatewayPeers translates the entity ingress.
func (t *translator) gatewayPeers(path string) []types.Peer {
	entries, err := ParseIngressPods(t.gateway)
	if err != nil {
		t.fail(path, "%v", err)
	}
	peers := reservedPeers(api.EntityIngress)
	for _, e := range entries {
		pods := labels.NewSelector(t.inCluster(e.Requirements())...)
		peers = append(peers, types.Peer{Labels: &pods})
	}
	return peers
}
