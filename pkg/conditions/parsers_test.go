package conditions

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/repository"
	"github.com/weirnet/weir/pkg/policy/types"
)

func TestAConflictOfParsersNamesBothRules(t *testing.T) {
	repo, err := repository.New(repository.Config{})
	require.NoError(t, err)
	var got []string
	for _, p := range []types.Parser{types.ParserDNS, types.ParserHTTP} {
		ref := types.RuleRef{Resource: types.Resource{Kind: "P", Name: p.String()}, Section: "egress"}
		_, err = repo.ReplaceByResource(p.String(), []*types.Policy{{Rules: []types.Rule{{Ref: ref, Direction: types.Egress, Verdict: types.Allow, L7: &types.L7{Parser: p}}}}})
		require.NoError(t, err)
		answer, err := repo.Resolve(policy.Subject{Identity: 1000})
		require.NoError(t, err)
		for _, w := range parserConflicts(answer, repo.Index()) {
			got = append(got, w.Subject)
		}
	}
	require.Equal(t, []string{"P DNS egress[0] and P HTTP egress[0]"}, got)
}
