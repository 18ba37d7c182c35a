package explain

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/otherengine"
	"github.com/weirnet/weir/pkg/policy/types"
	wtypes "github.com/weirnet/weir/pkg/types"
)

func TestAuditLetsNothingThroughThatTheOtherEngineDenies(t *testing.T) {
	denying := func(kind string) *types.Policy {
		resource := types.Resource{Kind: kind, Name: "a"}
		deny := rule(resource, types.SectionIngress, 0, types.Deny, "web", 80)
		return &types.Policy{Resource: resource, Subject: selects("api"), Rules: []types.Rule{deny}}
	}
	isolating := &types.Policy{Resource: types.Resource{Kind: "NetworkPolicy", Name: "b"}, Subject: selects("api"), IsolatesIngress: true}
	index := policy.NewIndex(identity.IdentityMap{1000: app("web"), 1001: app("api")})

	inAudit := func(policies ...*types.Policy) string {
		engine := otherengine.Engine{Name: "Calico", Kinds: []string{"ClusterNetworkPolicy"}}
		subject := policy.Subject{Identity: 1001, Labels: app("api"), Engine: engine}
		resolved := policy.Resolve(subject, policies, types.ModeDefault, func(types.RuleRef) types.RuleID { return 1 })
		return Explain(index, Question{
			From:  Peer{Name: "shop/web", Identity: 1000},
			To:    Peer{Name: "shop/api", Identity: 1001, Policy: resolved, Audit: true},
			Proto: wtypes.ProtoTCP,
			Port:  80,
		}).String()
	}

	require.Contains(t, inAudit(denying("AdminNetworkPolicy")), "let through")

	text := inAudit(denying("ClusterNetworkPolicy"))
	require.Contains(t, text, "which Calico enforces")
	require.NotContains(t, text, "let through")

	text = inAudit(denying("CiliumNetworkPolicy"), isolating)
	require.Contains(t, text, "Calico blocks the connection too")
	require.NotContains(t, text, "let through")
}
