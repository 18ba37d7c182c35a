package policy_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/types"
)

func TestIndexesFindTheSameMatchesAsTryingEachPeer(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w, policies := genWorld(t, false), genPolicies(t)
		c := newCluster(w, policies, types.ModeDefault)
		pod := rapid.SampledFrom(w.Pods).Draw(t, "subject")
		subject := policy.Subject{Identity: c.number(pod.Labels), Labels: pod.Labels, NamedPorts: pod.NamedPorts}

		plain := policy.Resolve(subject, policies, c.mode, c.numberOf)
		indexed := []*policy.SelectorPolicy{plain.WithLists(policy.LongLists(policies)), plain.WithRuleIndex()}

		for _, peer := range c.addrs() {
			id, where := c.locate(peer)
			for _, p := range probes[:8] { // those of TCP and UDP, which named ports have
				for _, dir := range []types.Direction{types.Ingress, types.Egress} {
					want := plain.Matching(nil, c.index, dir, id, where, p.proto, p.port)
					for _, sp := range indexed {
						require.Equal(t, want, sp.Matching(nil, c.index, dir, id, where, p.proto, p.port), "%s with %s on %v", dir, peer, p)
					}
				}
			}
		}
	})
}
