package filter

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/testutils/formats"
)

func TestReleasedRulesAreRecognisedAndWithdrawn(t *testing.T) {
	for _, tool := range []string{"iptables-nft", "ip6tables-nft"} {
		name := "policies/forward/" + tool + ".txt"
		formats.EachWith(t, name, func(t *testing.T, f formats.Fixture) {
			testutils.Kernel(t, testutils.Tool(tool))
			restore(t, tool, string(f.Original(name)))

			s := look(t)
			require.NotEmpty(t, s.Ours)
			for _, r := range s.Ours {
				require.False(t, r.early(), r.Subject())
			}

			require.NoError(t, Withdraw(t.Context(), s))
			require.Equal(t, []string{"KUBE-FORWARD"}, targets(t, tool))
		})
	}
}
