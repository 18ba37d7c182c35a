package filter

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils"
)

func findDrop(t *testing.T) string {
	t.Helper()
	found, err := FindDrop(t.Context(), PodTraffic{
		Local:    pools,
		Remote:   []netip.Prefix{netip.MustParsePrefix("10.245.0.0/24"), netip.MustParsePrefix("fd00:245::/64")},
		PodLinks: "lxc",
		Uplinks:  []string{"eth0"},
	})
	require.NoError(t, err)
	return found
}

func TestRulesOfIPTablesThatCouldDropThePacketsOfPodsAreFound(t *testing.T) {
	const own = "-N U\n-A FORWARD -j U"
	const podsPass = "-A U -i lxc+ -j ACCEPT\n-A U -o lxc+ -j ACCEPT"
	docker := []string{
		"-P FORWARD DROP", "-N STAGE-2", "-A FORWARD -i docker0 ! -o docker0 -j STAGE-2", "-A STAGE-2 -j DROP",
		"-A FORWARD ! -i docker0 -o docker0 -j DROP",
	}
	kubeProxy := append(jumps("KUBE-FORWARD", "KUBE-SERVICES"), "-A KUBE-FORWARD -m conntrack --ctstate INVALID -j DROP", "-A KUBE-SERVICES -j REJECT")

	cases := map[string]struct {
		rules []string
		want  string // the rule's number and chain
	}{
		"nothing":                     {nil, ""},
		"Docker":                      {docker, ""},
		"kube-proxy":                  {kubeProxy, ""},
		"kube-router":                 {append(jumps("KUBE-ROUTER-FORWARD"), "-A KUBE-ROUTER-FORWARD -j REJECT"), "1 KUBE-ROUTER-FORWARD"},
		"from the pool":               {[]string{"-A FORWARD -j LOG", "-A FORWARD -s 10.244.0.0/25 -p tcp -j DROP"}, "2 FORWARD"},
		"to the pool":                 {[]string{"-A FORWARD -i eth0 -d 10.244.0.0/25 -j REJECT"}, "1 FORWARD"},
		"within the pool":             {[]string{"-A FORWARD -s 10.244.0.0/24 -d 10.244.0.0/24 -j DROP"}, ""},
		"all but the pool":            {[]string{"-A FORWARD ! -s 10.244.0.0/24 -d 10.244.0.0/24 -j DROP"}, "1 FORWARD"},
		"all but another device":      {[]string{"-A FORWARD ! -i docker0 -j DROP"}, "1 FORWARD"},
		"wildcards":                   {[]string{"-A FORWARD -i l+ -o eth+ -j DROP"}, "1 FORWARD"},
		"one pod's link":              {[]string{"-A FORWARD -o lxc12 -j DROP"}, "1 FORWARD"},
		"a queue":                     {[]string{"-A FORWARD -j NFQUEUE"}, "1 FORWARD"},
		"in a chain":                  {[]string{"-N U", "-A FORWARD -p tcp -g U", "-A U -j DROP"}, "1 U"},
		"in a chain without a caller": {[]string{"-N U", "-A U -j DROP"}, ""},
		"after a return":              {[]string{own, "-A U -j RETURN", "-A U -j DROP"}, ""},
		"after pods are accepted":     {[]string{own, podsPass, "-A FORWARD -j REJECT"}, ""},
		"after one way is accepted":   {[]string{own, "-A U -i lxc+ -j ACCEPT", "-A FORWARD -j REJECT"}, "2 FORWARD"},
		"after some have returned":    {[]string{own, "-A U -p tcp -j RETURN", podsPass, "-A FORWARD -j REJECT"}, "2 FORWARD"},
	}

	for _, tool := range backEnds {
		t.Run(tool, func(t *testing.T) {
			testutils.Kernel(t, testutils.Tool(tool))
			for name, c := range cases {
				restore(t, tool, c.rules...)
				if number, chain, ok := strings.Cut(c.want, " "); ok {
					assert.Regexp(t, "^rule "+number+" of .* "+chain+"$", findDrop(t), name)
				} else {
					assert.Empty(t, findDrop(t), name)
				}
			}

			restore(t, tool)
			sh(t, tool+" -t raw -A PREROUTING -p tcp -j DROP")
			assert.Regexp(t, "rule 1 of .* raw .*PREROUTING", findDrop(t))
		})
	}
}

func TestRulesOfNftablesThatCouldDropThePacketsOfPodsAreFound(t *testing.T) {
	testutils.Kernel(t, testutils.Tool("nft"))
	for _, c := range []struct {
		table, hook, rules string
		isFound            bool
	}{
		{"ip admin", "forward", "ip saddr 10.245.0.2 ip daddr 10.244.0.2 drop", true},
		{"ip6 admin", "forward", "ip6 saddr fd00:244::2 tcp dport 80 reject with tcp reset", true},
		{"inet admin", "forward", "ip6 daddr fd00:245::2 counter drop", true},
		{"inet admin", "forward", "ip daddr 169.254.169.254 drop; ip6 saddr 2001:db8::/32 tcp dport 22 drop; oifname wg0 drop", false},
		{"inet admin", "forward", "ip saddr != 192.0.2.1 drop", true},
		{"inet admin", "forward", "ip saddr 10.0.0.1-10.250.0.9 drop", true},
		{"inet admin", "forward", "ip saddr { 192.0.2.1, 10.245.0.2 } drop", true},
		{"inet admin", "forward", "ct state vmap { established : accept, invalid : drop }", true},
		{"inet admin", "forward", "ct state invalid drop", true},
		{"inet admin", "forward", "policy drop; ct state established accept", false},
		{"inet admin", "prerouting", "tcp dport 80 drop", true},
		{"inet admin", "postrouting", "tcp dport 80 drop", true},
		{"inet admin", "input", "drop", false},
		{"bridge admin", "forward", "drop", false},
		{"ip kube-proxy", "forward", "ct state invalid drop", false},
		{"inet weir", "prerouting", "drop", false},
		{"inet weir_egress", "forward", "drop", false},
	} {
		sh(t, "nft 'flush ruleset; table "+c.table+" { chain c { type filter hook "+c.hook+" priority 0; "+c.rules+"; }; }'")
		assert.Equal(t, c.isFound, findDrop(t) != "", "%+v", c)
	}
}
