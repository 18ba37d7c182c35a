package cmd

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestWrongSettingsForKubernetesAreRefused(t *testing.T) {
	for args, says := range map[string]string{
		"--ipam=eni":                             "give pool, kubernetes or cluster-pool",
		"--ipam=cluster-pool":                    "need credentials",
		"--identity-store=crd":                   "needs credentials",
		"--ipam=kubernetes":                      "need credentials",
		"--in-cluster --kubeconfig=/k":           "give only one",
		"--in-cluster --source-dir=./kubernetes": "give an absolute path",
	} {
		_, err := Load(strings.Fields(args), nil)
		require.ErrorContains(t, err, says, args)
	}
}

func TestThePrefixesOfTheNodeReplaceBothPools(t *testing.T) {
	c, err := Load([]string{"--in-cluster", "--ipam=kubernetes"}, nil)
	require.NoError(t, err)
	only := []netip.Prefix{netip.MustParsePrefix("fd00:1::/64")}
	require.NoError(t, c.usePrefixes(only))
	require.Equal(t, pools{v6: only[0], gw6: netip.MustParseAddr("fd00:1::1")}, c.pool)
	require.Equal(t, only, c.cluster.Pools)
}
