package filter

import (
	"net/netip"
	"testing"
)

var (
	v4    = netip.MustParsePrefix("10.244.0.0/24")
	v6    = netip.MustParsePrefix("fd00:244::/64")
	pools = []netip.Prefix{v4, v6}
)

func TestRulesOfIPTablesAreReadAsFarAsTheyAreAboutPods(t *testing.T) {
	for name, c := range map[string]struct {
		text    string
		missing int // of the pool's two directions
	}{
		"nothing":                 {"-P FORWARD ACCEPT", 0},
		"the policy drops":        {"-P FORWARD DROP", 2},
		"both ways accepted":      {"-P FORWARD DROP\n-A FORWARD -s 10.0.0.0/8 -j ACCEPT\n-A FORWARD -d 10.0.0.0/8 -j ACCEPT", 0},
		"one way accepted":        {"-P FORWARD DROP\n-A FORWARD -s 10.0.0.0/8 -j ACCEPT", 1},
		"a smaller prefix":        {"-P FORWARD DROP\n-A FORWARD -s 10.244.0.0/25 -j ACCEPT", 2},
		"with a port":             {"-P FORWARD DROP\n-A FORWARD -s 10.0.0.0/8 -p tcp -m tcp --dport 80 -j ACCEPT", 2},
		"not these":               {"-P FORWARD DROP\n-A FORWARD ! -s 10.0.0.0/8 -j ACCEPT", 2},
		"by the pods' links":      {"-P FORWARD DROP\n-A FORWARD -i lxc+ -j ACCEPT\n-A FORWARD -o lxc+ -j ACCEPT", 0},
		"by a bridge":             {"-P FORWARD DROP\n-A FORWARD -i docker0 ! -o docker0 -j ACCEPT", 2},
		"by a chain of the user":  {"-P FORWARD DROP\n-N DOCKER-USER\n-A FORWARD -j DOCKER-USER\n-A DOCKER-USER -s 10.244.0.0/24 -m comment --comment \"our pods\" -j ACCEPT\n-A DOCKER-USER -j RETURN", 1},
		"chains that jump round":  {"-P FORWARD DROP\n-A FORWARD -j A\n-A A -j B\n-A B -j A", 2},
		"the last rule rejects":   {"-P FORWARD ACCEPT\n-A FORWARD -m conntrack --ctstate ESTABLISHED -j ACCEPT\n-A FORWARD -j REJECT --reject-with icmp-port-unreachable", 2},
		"accepted after the last": {"-P FORWARD ACCEPT\n-A FORWARD -j DROP\n-A FORWARD -j ACCEPT", 2},
		"what is no rule":         {"-A FORWARD -s nonsense -j\n-P\n-A\n-P FORWARD DROP", 2},
	} {
		seen := readIPTables(c.text+"\n", Chain{Tool: "iptables", Family: "ip", Name: "FORWARD"}, "lxc")
		missing := 0
		for _, to := range []bool{false, true} {
			if seen.chain.Drops != "" && !seen.accepts.holds(v4, to) {
				missing++
			}
		}
		if missing != c.missing {
			t.Errorf("%s: %d missing, want %d: %+v", name, missing, c.missing, seen)
		}
	}
}
