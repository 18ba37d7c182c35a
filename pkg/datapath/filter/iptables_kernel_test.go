package filter

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils"
)

// backEnds are the programs that write a chain FORWARD.
var backEnds = []string{"iptables-nft", "iptables-legacy", "ip6tables-nft", "ip6tables-legacy"}

// restore replaces a filter table by lines in the form of iptables -S. Only FORWARD has a policy.
func restore(t *testing.T, tool string, lines ...string) {
	t.Helper()
	text := strings.Join(lines, "\n")
	if strings.HasPrefix(tool, "ip6") {
		text = strings.NewReplacer("10.0.0.0/8", "fd00::/8", v4.String(), v6.String(), "10.244.0.0/25", "fd00:244::/65",
			"10.0.0.0/255.0.255.0", "fd00::/ff00:ff::").Replace(text)
	}
	sh(t, tool+"-restore <<END\n*filter\n:FORWARD ACCEPT\n"+text+"\nCOMMIT\nEND")
}

func TestRulesOfIPTablesAreReadAsFarAsTheyAreAboutPods(t *testing.T) {
	const drop = "-P FORWARD DROP"
	const own = "-N U\n-A FORWARD -j U"
	cases := map[string]struct {
		rules   []string
		missing int // of the pool's two directions
	}{
		"nothing":                  {nil, 0},
		"the policy drops":         {[]string{drop}, 2},
		"both ways accepted":       {[]string{drop, "-A FORWARD -s 10.0.0.0/8 -j ACCEPT", "-A FORWARD -d 10.0.0.0/8 -j ACCEPT"}, 0},
		"one way accepted":         {[]string{drop, "-A FORWARD -s 10.0.0.0/8 -j ACCEPT"}, 1},
		"a smaller prefix":         {[]string{drop, "-A FORWARD -s 10.244.0.0/25 -j ACCEPT"}, 2},
		"a mask with a gap":        {[]string{drop, "-A FORWARD -s 10.0.0.0/255.0.255.0 -j ACCEPT"}, 2},
		"with a protocol":          {[]string{drop, "-A FORWARD -s 10.0.0.0/8 -p tcp -j ACCEPT"}, 2},
		"with a state":             {[]string{drop, "-A FORWARD -m conntrack --ctstate ESTABLISHED -j ACCEPT"}, 2},
		"not these":                {[]string{drop, "-A FORWARD ! -s 10.0.0.0/8 -j ACCEPT"}, 2},
		"by the pods' links":       {[]string{drop, "-A FORWARD -i lxc+ -j ACCEPT", "-A FORWARD -o lxc+ -j ACCEPT"}, 0},
		"by one link":              {[]string{drop, "-A FORWARD -i lxc -j ACCEPT"}, 2},
		"by a bridge":              {[]string{drop, "-A FORWARD -i docker0 ! -o docker0 -j ACCEPT"}, 2},
		"only counted":             {[]string{drop, "-A FORWARD", "-A FORWARD -s 10.0.0.0/8 -j ACCEPT"}, 1},
		"by a chain of the user":   {[]string{drop, own, `-A U -s 10.244.0.0/24 -m comment --comment "our pods" -j ACCEPT`}, 1},
		"accepted after a return":  {[]string{drop, own, "-A U -j RETURN", "-A U -j ACCEPT"}, 2},
		"by a zone":                {[]string{drop, "-N U", "-A FORWARD -s 10.0.0.0/8 -g U", "-A U -j ACCEPT"}, 1},
		"the last rule rejects":    {[]string{"-A FORWARD -j REJECT"}, 2},
		"accepted after the last":  {[]string{"-A FORWARD -j DROP", "-A FORWARD -j ACCEPT"}, 2},
		"a user's chain rejects":   {[]string{own, "-A U -j REJECT", "-A FORWARD -j ACCEPT"}, 2},
		"it rejects only the rest": {[]string{own, "-A U -i lxc+ -j RETURN", "-A U -o lxc+ -j RETURN", "-A U -j REJECT"}, 0},
	}

	for _, tool := range backEnds {
		t.Run(tool, func(t *testing.T) {
			testutils.Kernel(t, testutils.Tool(tool))
			for name, c := range cases {
				restore(t, tool, c.rules...)
				require.Len(t, look(t).Missing, c.missing, name)
			}
		})
	}
}

func TestLegacyTablesAreReadWithoutTheirProgram(t *testing.T) {
	testutils.Kernel(t, testutils.Tool("iptables-legacy"))
	sh(t, "iptables-legacy -P FORWARD DROP; ip6tables-legacy -P FORWARD DROP")
	_, err := Keep(t.Context(), look(t))
	require.NoError(t, err)
	sh(t, "ip6tables-legacy -F")

	t.Setenv("PATH", "")
	s := look(t)
	require.Empty(t, s.Unseen)
	require.Len(t, s.Missing, 2, "the rules of an agent that had the program count as the user's")
	require.Contains(t, Remedy(s.Missing), "ip6tables-legacy -w 2 -I FORWARD 1 -s fd00:244::/64 -j ACCEPT")
	require.NoError(t, Withdraw(t.Context(), s))
}

func TestALookCreatesNoLegacyTable(t *testing.T) {
	testutils.Kernel(t)
	look(t)

	for _, family := range []string{"ip", "ip6"} {
		names, _ := os.ReadFile("/proc/thread-self/net/" + family + "_tables_names") // absent without the module
		require.Empty(t, string(names))
	}
}

// jumps returns the lines for new chains, to which FORWARD leads.
func jumps(chains ...string) (lines []string) {
	for _, c := range chains {
		lines = append(lines, "-N "+c, "-A FORWARD -j "+c)
	}
	return lines
}

// targets returns the target of each rule of FORWARD, and then of other chains.
func targets(t *testing.T, tool string, others ...string) (out []string) {
	t.Helper()
	listing := sh(t, tool+" -S FORWARD")
	for _, chain := range others {
		listing += sh(t, tool+" -S "+chain)
	}

	for line := range strings.Lines(listing) {
		if _, target, ok := strings.Cut(line, " -j "); ok {
			out = append(out, strings.Fields(target)[0])
		}
	}
	return out
}

func TestOurRulesComeRightBeforeTheDefault(t *testing.T) {
	drop := []string{"-P FORWARD DROP"}
	docker := append(jumps("DOCKER-USER", "DOCKER-FORWARD"), "-A DOCKER-USER -j RETURN", "-A DOCKER-FORWARD -i docker0 -j ACCEPT")
	kubeProxy := append(jumps("KUBE-FORWARD"), "-N KUBE-SERVICES", "-A FORWARD -m conntrack --ctstate NEW -j KUBE-SERVICES")
	ufw := append(jumps("ufw-before-logging", "ufw-before", "ufw-after", "ufw-after-logging", "ufw-reject", "ufw-track"),
		"-N ufw-user", "-A ufw-before -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT", "-A ufw-before -j ufw-user",
		`-A ufw-after-logging -m limit --limit 3/min --limit-burst 10 -j LOG --log-prefix "[UFW BLOCK] "`)
	ufwRejects := append(slices.Clone(ufw), "-A ufw-reject -j REJECT")
	const mine = " -m comment --comment " + comment + " -j ACCEPT"
	former := []string{"-A FORWARD -s 10.244.0.0/24" + mine, "-A FORWARD -d 10.244.0.0/24" + mine}
	const ownChain = "-A FORWARD -j U"
	const ban = "-s 10.244.0.0/25 -j DROP"

	const checks = " KUBE-FORWARD KUBE-SERVICES "
	const ours = " ACCEPT ACCEPT ACCEPT ACCEPT ACCEPT " // for the pool, the device and node ports
	const ufwRules, ufwDefault = " ufw-before-logging ufw-before ufw-after ", " ufw-after-logging ufw-reject ufw-track "
	cases := map[string]struct {
		rules []string
		want  string // in FORWARD, and then in U
	}{
		"Docker":                   {slices.Concat(drop, kubeProxy, docker), checks + "DOCKER-USER DOCKER-FORWARD" + ours},
		"ufw denies":               {slices.Concat(drop, kubeProxy, ufw), checks + ufwRules + ours + ufwDefault},
		"ufw rejects":              {slices.Concat(drop, kubeProxy, ufwRejects), checks + ufwRules + ours + ufwDefault},
		"a rule behind ufw":        {slices.Concat(drop, ufw, []string{"-A FORWARD " + ban}), ufwRules + ufwDefault + "DROP" + ours},
		"checks behind the end":    {slices.Concat(ufwRejects, kubeProxy), ufwRules + ours + ufwDefault + checks},
		"a final rule":             {[]string{"-A FORWARD " + ban, "-A FORWARD -j LOG", "-A FORWARD -j REJECT"}, "DROP" + ours + "LOG REJECT"},
		"a log of pods":            {slices.Concat(drop, []string{"-A FORWARD -s 10.0.0.0/8 -j LOG"}), "LOG" + ours},
		"a final rule in a chain":  {[]string{ownChain, "-A U " + ban, "-A U -j REJECT"}, "U DROP" + ours + "REJECT"},
		"a goto":                   {slices.Concat(drop, []string{"-A FORWARD -g U", "-A U " + ban}), "DROP" + ours},
		"all hooks log and reject": {[]string{ownChain, "-A INPUT -j U", "-A U -j LOG", "-A U -j REJECT"}, ours + "U LOG REJECT"},
		"all hooks share rules":    {[]string{ownChain, "-A INPUT -j U", "-A U " + ban, "-A U -j REJECT"}, "U DROP REJECT"},
		"an appended rule":         {slices.Concat(drop, kubeProxy, former, []string{"-A FORWARD " + ban}), checks + "DROP" + ours},
		"an appended chain":        {slices.Concat(drop, former, []string{ownChain, "-A U " + ban, "-A U -j DROP"}), "U DROP" + ours + "DROP"},
		"a move that was killed":   {slices.Concat(drop, former, kubeProxy, former), checks + ours},
	}

	for _, tool := range backEnds {
		t.Run(tool, func(t *testing.T) {
			testutils.Kernel(t, testutils.Tool(tool))
			needs := func() State { return look(t).With(TranslatedByWeir).Through("tunnel") }
			for name, c := range cases {
				restore(t, tool, append([]string{"-N U"}, c.rules...)...)
				for range 2 {
					keep(t, needs())
					require.Equal(t, strings.Fields(c.want), targets(t, tool, "U"), name)
				}
				require.Equal(t, strings.Contains(c.want, ours), len(needs().Lacking()) == 0, name)

				require.NoError(t, Withdraw(t.Context(), needs()), name)
				require.NotContains(t, sh(t, tool+" -S"), comment, name)
			}
		})
	}
}

func TestOurRulesBehindANewFinalRuleAreReplacedAndWithdrawn(t *testing.T) {
	for _, tool := range backEnds {
		t.Run(tool, func(t *testing.T) {
			testutils.Kernel(t, testutils.Tool(tool))
			restore(t, tool, "-P FORWARD DROP")
			_, err := Keep(t.Context(), look(t))
			require.NoError(t, err)

			sh(t, tool+" -I FORWARD -j DROP")
			made, err := Keep(t.Context(), look(t))
			require.NoError(t, err)
			require.Len(t, made, 2)
			require.Empty(t, look(t).Lacking())
			if strings.HasSuffix(tool, "nft") {
				require.Equal(t, []string{"ACCEPT", "ACCEPT", "DROP"}, targets(t, tool))
			}

			require.NoError(t, Withdraw(t.Context(), look(t)))
			require.Equal(t, []string{"DROP"}, targets(t, tool))
		})
	}
}
