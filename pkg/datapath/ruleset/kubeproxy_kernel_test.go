package ruleset

import (
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils"
)

func TestKubeProxyIsFoundInEachBackEndOfIPTables(t *testing.T) {
	testutils.Kernel(t, testutils.Tool("iptables-nft"), testutils.Tool("iptables-legacy"))
	for _, tool := range []string{"iptables-nft", "iptables-legacy", "ip6tables-legacy"} {
		require.NoError(t, exec.CommandContext(t.Context(), tool, "-t", "nat", "-N", "KUBE-SERVICES").Run())
		require.True(t, HasKubeProxy(t.Context()), tool)

		require.NoError(t, exec.CommandContext(t.Context(), tool, "-t", "nat", "-E", "KUBE-SERVICES", "KUBE-KUBELET-CANARY").Run())
		require.False(t, HasKubeProxy(t.Context()), tool)
	}
}
