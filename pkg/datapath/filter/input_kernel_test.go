package filter

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils"
)

func TestOpeningsStandBetweenTheAdministratorsRulesAndTheDefault(t *testing.T) {
	const own, reject = "-A INPUT -i eth9 -j DROP\n", "-A INPUT -j DROP\n"
	ends := []Opening{
		{To: netip.MustParseAddrPort("192.0.2.1:8472")},
		{To: netip.MustParseAddrPort("192.0.2.1:6443"), Links: "lxc"},
		{To: netip.MustParseAddrPort("[2001:db8::1]:8472")},
		{To: netip.MustParseAddrPort("[2001:db8::1]:6443"), Links: "lxc"},
	}

	for _, tool := range backEnds {
		t.Run(tool, func(t *testing.T) {
			testutils.Kernel(t, testutils.Tool(tool))
			ours := `-A INPUT -d 192.0.2.1/32 -i lxc+ -p tcp -m tcp --dport 6443 -m comment --comment "weir:pods 192.0.2.1:6443 lxc" -j ACCEPT` + "\n" +
				`-A INPUT -d 192.0.2.1/32 -p udp -m udp --dport 8472 -m comment --comment "weir:tunnel 192.0.2.1:8472" -j ACCEPT` + "\n"
			if strings.HasPrefix(tool, "ip6") {
				ours = `-A INPUT -d 2001:db8::1/128 -i lxc+ -p tcp -m tcp --dport 6443 -m comment --comment "weir:pods [2001:db8::1]:6443 lxc" -j ACCEPT` + "\n" +
					`-A INPUT -d 2001:db8::1/128 -p udp -m udp --dport 8472 -m comment --comment "weir:tunnel [2001:db8::1]:8472" -j ACCEPT` + "\n"
			}

			for name, c := range map[string]struct{ before, after string }{
				"nothing drops by default": {"-P INPUT ACCEPT\n" + own, "-P INPUT ACCEPT\n" + own},
				"the policy drops":         {"-P INPUT DROP\n" + own, "-P INPUT DROP\n" + own + ours},
				"the last rule drops":      {"-P INPUT ACCEPT\n" + own + reject, "-P INPUT ACCEPT\n" + own + ours + reject},
			} {
				restore(t, tool, c.before)
				for range 2 {
					require.NoError(t, OpenPorts(t.Context(), ends), name)
					require.Equal(t, c.after, sh(t, tool+" -S INPUT"), name)
					restore(t, tool, c.after) // as netfilter-persistent does
				}

				listed, err := InputRules(t.Context())
				require.NoError(t, err)
				require.Len(t, listed, strings.Count(c.after, "weir:"), name)

				require.NoError(t, OpenPorts(t.Context(), nil), name)
				require.Equal(t, c.before, sh(t, tool+" -S INPUT"), name)
			}

			restore(t, tool, "-P INPUT DROP\n"+ours+own)
			require.NoError(t, OpenPorts(t.Context(), ends))
			require.Equal(t, "-P INPUT DROP\n"+own+ours, sh(t, tool+" -S INPUT"), "a later rule of the administrator wins too")
		})
	}
}

func TestWeirsOwnTablesGetNoRuleForTheTunnel(t *testing.T) {
	testutils.Kernel(t, testutils.Tool("nft"))
	for _, table := range []string{"weir_egress", "weirdo"} {
		sh(t, "nft 'table inet "+table+" { chain in { type filter hook input priority 0; drop; }; }'")
	}

	require.NoError(t, OpenPorts(t.Context(), []Opening{{To: netip.MustParseAddrPort("192.0.2.1:8472")}}))
	require.NotContains(t, sh(t, "nft list table inet weir_egress"), tunnelComment)
	require.Contains(t, sh(t, "nft list table inet weirdo"), tunnelComment)
}

func TestAnInputChainThatDropsAndCannotBeChangedIsAnError(t *testing.T) {
	ends := []Opening{{To: netip.MustParseAddrPort("192.0.2.1:8472")}}

	t.Run("locked", func(t *testing.T) {
		testutils.Kernel(t, testutils.Tool("nft"))
		testutils.LockedTable(t, testutils.OwnNetns, "inet open", "chain in { type filter hook input priority 0; }")
		require.NoError(t, OpenPorts(t.Context(), ends))

		testutils.LockedTable(t, testutils.OwnNetns, "inet closed", "chain in { type filter hook input priority 0; policy drop; }")
		require.ErrorContains(t, OpenPorts(t.Context(), ends), "nft chain inet closed in: another program owns its table")
		require.NoError(t, OpenPorts(t.Context(), nil))
	})

	t.Run("without its tool", func(t *testing.T) {
		testutils.Kernel(t, testutils.Tool("iptables-legacy"))
		restore(t, "iptables-legacy", "-P INPUT DROP\n")
		t.Setenv("PATH", t.TempDir())
		require.ErrorContains(t, OpenPorts(t.Context(), ends), "the agent has no iptables-legacy")
	})
}
