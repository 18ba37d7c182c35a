package filter

import (
	"net/netip"
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils"
)

var (
	v4    = netip.MustParsePrefix("10.244.0.0/24")
	v6    = netip.MustParsePrefix("fd00:244::/64")
	pools = []netip.Prefix{v4, v6}
)

// sh runs a command in the test's namespace.
func sh(t *testing.T, command string) string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), "sh", "-c", command).CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v: %s", command, err, out)
	}
	return string(out)
}

func look(t *testing.T) State {
	t.Helper()
	s, err := Look(t.Context(), pools, "lxc")
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func keep(t *testing.T, s State) []Rule {
	t.Helper()
	made, err := Keep(t.Context(), s)
	require.NoError(t, err)
	return made
}

func TestN63EveryWayToDropForwardedPacketsIsSeen(t *testing.T) {
	for name, c := range map[string]struct {
		setUp, accept string // accept: how a person lets pods through; empty: Weir does
		missing       int
	}{
		"nothing":                            {"true", "true", 0},
		"iptables":                           {"iptables-nft -P FORWARD DROP", "", 2},
		"ip6tables":                          {"ip6tables-nft -P FORWARD DROP", "", 2},
		"iptables-legacy":                    {"iptables-legacy -P FORWARD DROP && ip6tables-legacy -P FORWARD DROP", "", 4},
		"legacy beside nft":                  {"iptables-legacy -P FORWARD DROP && iptables-nft -P FORWARD DROP", "", 4},
		"a table for both families":          {"nft 'table inet fw { chain passing { type filter hook forward priority 0; policy drop; }; }'", "", 4},
		"the last rule, as firewalld":        {"nft 'table inet firewalld { chain filter_FORWARD { type filter hook forward priority 10; policy accept; ct state established,related accept; jump zones; reject with icmpx admin-prohibited; }; chain zones { }; }'", "", 4},
		"the last rule, by iptables":         {"iptables-nft -A FORWARD -j REJECT", "", 2},
		"a person accepts by address":        {"iptables-nft -P FORWARD DROP", "iptables-nft -A FORWARD -s 10.244.0.0/16 -j ACCEPT; iptables-nft -A FORWARD -d 10.244.0.0/16 -j ACCEPT", 2},
		"a person accepts by the link":       {"iptables-nft -P FORWARD DROP", "iptables-nft -A FORWARD -i lxc+ -j ACCEPT; iptables-nft -A FORWARD -o lxc+ -j ACCEPT", 2},
		"conditions that Weir does not know": {"nft 'table inet fw { chain c { type filter hook forward priority 0; policy drop; ct original ip daddr 10.0.0.1 accept; rt mtu 1400 accept; limit rate 1/second accept; ip saddr != 10.0.0.0/8 accept; ip saddr 10.0.0.0/8 ip daddr 10.0.0.0/8 accept; iifname lxc accept; }; }'", "", 4},
		"a drop under such a condition":      {"nft 'table ip fw { chain c { type filter hook forward priority 0; ct original ip daddr 10.0.0.1 drop; }; }'; iptables-nft -A FORWARD -m conntrack --ctstate INVALID -j DROP", "true", 0},
		"a person accepts in a chain":        {"iptables-nft -P FORWARD DROP", "iptables-nft -N U; iptables-nft -A FORWARD -m comment --comment x -j U; iptables-nft -A U -s 10.240.0.0/13 -j ACCEPT; iptables-nft -A U -d 10.0.0.0/8 -j ACCEPT", 2},
		"only input drops":                   {"iptables-nft -P INPUT DROP", "true", 0},
	} {
		t.Run(name, func(t *testing.T) {
			testutils.Kernel(t, testutils.Tool("nft"), testutils.Tool("iptables-legacy"))
			sh(t, c.setUp)
			s := look(t)
			if len(s.Missing) != c.missing || len(s.Ours) != 0 || s.Unseen != "" {
				t.Fatalf("%+v; want %d missing", s, c.missing)
			}
			if c.accept == "" {
				require.Len(t, keep(t, s), c.missing)
				require.Empty(t, look(t).Lacking())
				return
			}
			sh(t, c.accept)
			if s = look(t); len(s.Missing) != 0 || len(s.Ours) != 0 {
				t.Errorf("after the commands: %+v\n%s", s, sh(t, "nft list ruleset; iptables-legacy -S"))
			}
		})
	}
}

func TestOurRulesAreThoseOfNftAndIPTablesCanReadThem(t *testing.T) {
	testutils.Kernel(t, testutils.Tool("nft"), testutils.Tool("iptables-nft"))
	sh(t, `iptables-nft -P FORWARD DROP; nft 'table inet fw { chain c { type filter hook forward priority 0
			ip saddr 10.244.0.0/24 accept comment "weir:accept-forward"; reject; }; }'`)
	made, err := Keep(t.Context(), look(t))
	require.NoError(t, err)
	require.Len(t, made, 5)
	require.Contains(t, sh(t, "iptables-nft -S"), `-A FORWARD -d 10.244.0.0/24 -m comment --comment "weir:accept-forward" -j ACCEPT`)
	require.Contains(t, sh(t, "nft list table inet fw"), "\tip6 daddr fd00:244::/64 accept comment \"weir:accept-forward\"")
	require.NoError(t, Withdraw(t.Context(), look(t)))
	require.NotContains(t, sh(t, "nft list ruleset"), "weir")
}

func TestN63OurRulesAreMadeMovedAndWithdrawn(t *testing.T) {
	for name, c := range map[string]struct{ setUp, flush, open string }{
		"nft":    {"iptables-nft -P FORWARD DROP && ip6tables-nft -P FORWARD DROP", "iptables-nft -F FORWARD", "iptables-nft -P FORWARD ACCEPT && ip6tables-nft -P FORWARD ACCEPT"},
		"legacy": {"iptables-legacy -P FORWARD DROP && ip6tables-legacy -P FORWARD DROP", "iptables-legacy -F FORWARD", "iptables-legacy -P FORWARD ACCEPT && ip6tables-legacy -P FORWARD ACCEPT"},
	} {
		t.Run(name, func(t *testing.T) {
			testutils.Kernel(t, testutils.Tool("nft"), testutils.Tool("iptables-legacy"))
			sh(t, c.setUp)
			keep := func(when string, made, have int) {
				t.Helper()
				rules, err := Keep(t.Context(), look(t))
				if err != nil || len(rules) != made {
					t.Errorf("%s: made %d rules, %v; want %d", when, len(rules), err, made)
				}
				if s := look(t); len(s.Ours) != have || len(s.Lacking()) != 0 {
					t.Errorf("%s: %+v; want %d of ours", when, s, have)
				}
			}
			keep("first", 4, 4)
			keep("again", 0, 4)
			sh(t, c.flush)
			keep("flushed", 2, 4)
			sh(t, c.open)
			keep("nothing drops any more", 0, 0)
			sh(t, c.setUp)
			keep("it drops again", 4, 4)
			if err := Withdraw(t.Context(), look(t)); err != nil {
				t.Error(err)
			}
			if s := look(t); len(s.Ours) != 0 || len(s.Missing) != 4 {
				t.Errorf("withdrawn: %+v", s)
			}
		})
	}
}

func TestRulesForADeviceAreKeptAndWithdrawn(t *testing.T) {
	for name, setUp := range map[string]string{
		"iptables":        "iptables-nft -P FORWARD DROP; iptables-nft -A FORWARD -i docker0 -j ACCEPT",
		"iptables-legacy": "iptables-legacy -P FORWARD DROP; iptables-legacy -A FORWARD -i tunnel -p udp -j ACCEPT",
		"nft":             "nft 'table inet fw { chain c { type filter hook forward priority 0; iifname != tunnel accept; reject; }; }'",
	} {
		t.Run(name, func(t *testing.T) {
			testutils.Kernel(t, testutils.Tool("nft"), testutils.Tool("iptables-nft"), testutils.Tool("iptables-legacy"))
			sh(t, setUp)
			keep(t, look(t))

			made, err := Keep(t.Context(), look(t).Through("tunnel"))
			require.NoError(t, err)
			require.Len(t, made, 2)
			require.Empty(t, look(t).Through("tunnel").Lacking())
			require.Regexp(t, `(-o |oifname ")tunnel.*weir:accept-forward`, sh(t, "iptables-nft -S; iptables-legacy -S; nft list table inet fw || true"))

			_, err = Keep(t.Context(), look(t)) // the device is no longer wanted
			require.NoError(t, err)
			require.Len(t, look(t).Ours, len(look(t).Missing))
		})
	}
}

func TestRulesForOutsideClientsAreKeptAndWithdrawn(t *testing.T) {
	const all = TranslatedByWeir | TranslatedByKubeProxy
	for name, c := range map[string]struct {
		setUp string
		made  int
	}{
		"iptables":            {"iptables-nft -P FORWARD DROP; iptables-nft -A FORWARD -m mark --mark 0x4000/0x4000 -j ACCEPT", 2},
		"iptables-legacy":     {"iptables-legacy -P FORWARD DROP; iptables-legacy -A FORWARD -m mark ! --mark 0xb000000/0xf000000 -j ACCEPT", 3},
		"nft":                 {"nft 'table inet fw { chain c { type filter hook forward priority 0; meta mark 7 accept; reject; }; }'", 3},
		"kube-proxy's own":    {"iptables-nft -P FORWARD DROP; iptables-nft -N KUBE-FORWARD; iptables-nft -A FORWARD -j KUBE-FORWARD", 1},
		"as firewalld has it": {"nft 'table inet fw { chain c { type filter hook forward priority 0; ct status dnat accept; reject; }; }'", 1},
	} {
		t.Run(name, func(t *testing.T) {
			testutils.Kernel(t, testutils.Tool("nft"), testutils.Tool("iptables-nft"), testutils.Tool("iptables-legacy"))
			sh(t, c.setUp)
			keep(t, look(t))

			require.Len(t, keep(t, look(t).With(all)), c.made)
			require.Regexp(t, `mark .*0x0?b000000.*weir:accept-forward`, sh(t, "iptables-nft -S; iptables-legacy -S; nft list table inet fw || true"))
			sh(t, "iptables-nft-save | iptables-nft-restore")
			require.Empty(t, look(t).With(all).Lacking())

			require.NoError(t, Withdraw(t.Context(), look(t)))
			require.NotContains(t, sh(t, "nft list ruleset; iptables-legacy -S"), "weir")
		})
	}
}
