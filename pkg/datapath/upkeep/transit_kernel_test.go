package upkeep

import (
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/datapath/filter"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/testutils"
)

func TestAFirewallThatDropsForwardedClientsGetsAWarning(t *testing.T) {
	testutils.Kernel(t, testutils.Tool("nft"))
	testutils.LockedTable(t, testutils.OwnNetns, "ip fw", `chain c { type filter hook forward priority 0; policy drop;
		iifname "lxc*" accept; oifname "lxc*" accept; ip saddr 10.0.2.0/24 accept; ip daddr 10.0.2.0/24 accept; }`)

	pools := []Pool{{Prefix: netip.MustParsePrefix("10.0.1.0/24")}}
	remote := []netip.Prefix{netip.MustParsePrefix("10.0.2.0/24")}
	step := Forward(pools, true, Transit{Clients: filter.TranslatedByWeir, OtherPods: func() []netip.Prefix { return remote }})
	requireWarning := func(text string, breaks health.Breaks) {
		r, err := step.Ensure(t.Context())
		require.NoError(t, err)
		require.Len(t, r.Warnings, 1)
		require.Contains(t, r.Warnings[0].Text, text)
		require.Equal(t, breaks, r.Warnings[0].Breaks)
	}

	requireWarning("backends that are other nodes or outside hosts", health.BreaksNothing)
	require.False(t, step.Due())

	remote = append(remote, netip.MustParsePrefix("10.0.3.0/24"))
	require.True(t, step.Due())
	requireWarning("backends on other nodes", health.BreaksPods)
}

func TestAZoneThatTrustsAllPodsBreaksNone(t *testing.T) {
	testutils.Kernel(t, testutils.Tool("nft"))
	testutils.LockedTable(t, testutils.OwnNetns, "inet firewalld", `chain filter_FWD_trusted { accept; };
		chain filter_FORWARD_POLICIES { ip saddr 10.0.0.0/16 goto filter_FWD_trusted; };
		chain filter_FORWARD { type filter hook forward priority 10;
			ct state { established, related } accept; jump filter_FORWARD_POLICIES; reject with icmpx admin-prohibited; }`)

	pools := []Pool{{Prefix: netip.MustParsePrefix("10.0.1.0/24")}}
	for otherNode, breaks := range map[string]health.Breaks{"10.0.2.0/24": health.BreaksNothing, "10.1.2.0/24": health.BreaksPods} {
		transit := Transit{OtherPods: func() []netip.Prefix { return []netip.Prefix{netip.MustParsePrefix(otherNode)} }}
		r, err := Forward(pools, true, transit).Ensure(t.Context())
		require.NoError(t, err)
		require.Len(t, r.Warnings, 1)
		require.Equal(t, breaks, r.Warnings[0].Breaks, r.Warnings[0].Text)
		require.Contains(t, r.Warnings[0].Next, "NftablesTableOwner=no")
	}
}

func TestWithoutIPTablesALegacyFirewallGetsCommandsForTheHost(t *testing.T) {
	testutils.Kernel(t, testutils.Tool("iptables-legacy"))
	hostPath := os.Getenv("PATH")
	t.Setenv("PATH", "")
	onHost := func(script string) {
		require.NoError(t, exec.CommandContext(t.Context(), "/bin/sh", "-ec", "PATH='"+hostPath+"'; "+script).Run())
	}
	step := Forward([]Pool{{Prefix: netip.MustParsePrefix("10.0.1.0/24")}}, true, Transit{})
	warnings := func() []health.Warning {
		r, err := step.Ensure(t.Context())
		require.NoError(t, err)
		require.Empty(t, r.Changed, "it claims no repair")
		return r.Warnings
	}

	onHost("iptables-legacy -N KUBE-FORWARD; iptables-legacy -A FORWARD -j KUBE-FORWARD")
	require.Empty(t, warnings())

	onHost("iptables-legacy -P FORWARD DROP")
	blocked := warnings()
	require.Len(t, blocked, 1)
	require.Equal(t, health.BreaksPods, blocked[0].Breaks)

	commands, _, _ := strings.Cut(blocked[0].Next, " (on the host")
	onHost(commands)
	require.Empty(t, warnings())
}
