package history

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/policy/types"
)

func TestTheKindOfARuleCanBeReadFromItsStoredText(t *testing.T) {
	policy := types.Resource{Kind: "CiliumNetworkPolicy", Namespace: "shop", Name: "db"}
	for _, rule := range []types.RuleRef{
		{Kind: types.KindPolicy, Resource: policy, Section: "ingressDeny"},
		{Kind: types.KindDefaultDeny, Isolated: []types.Resource{policy}},
		{Kind: types.KindNotIsolated},
		{Kind: types.KindModeAlways},
	} {
		text := rule.String()
		require.Equal(t, rule.Kind == types.KindPolicy, IsPolicyRule(text), text)
		require.Equal(t, rule.Kind == types.KindDefaultDeny, IsDefaultDeny(text), text)
	}
}
