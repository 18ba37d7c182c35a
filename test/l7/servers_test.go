package l7

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
)

// recordsOf returns the special records of DNS server i, as lines of a zone and as options of dnsmasq.
func recordsOf(i int) (zone, options string) {
	n := sitesOfRecords + 10*i
	fill := strings.NewReplacer("#N", fmt.Sprint(i), "CHAIN", site(n, 0).String(), "HINT", fmt.Sprintf("00010000040004%x", site(n+1, 0).As4()),
		"DUAL4", site(n+2, 0).String(), "DUAL6", site(n+2, 1).String()).Replace
	return fill(`first#N.other CNAME middle#N.ok
middle#N.ok CNAME last#N.other
last#N.other A CHAIN
hint#N.ok TYPE65 \# 11 HINT
dual#N.ok A DUAL4
dual#N.ok AAAA DUAL6
odd#N.ok TYPE65280 \# 2 c00c
`), fill(`cname=first#N.other.test,middle#N.ok.test
cname=middle#N.ok.test,last#N.other.test
host-record=last#N.other.test,CHAIN
dns-rr=hint#N.ok.test,65,HINT
host-record=dual#N.ok.test,DUAL4,DUAL6
dns-rr=odd#N.ok.test,65280,c00c
`)
}

// realServers asks dnsmasq, and in the long form the other servers too.
func (l *namesLab) realServers(t *testing.T) {
	for i, s := range dnsServers[:rounds(1, len(dnsServers))] {
		t.Run(s.name, func(t *testing.T) {
			if i > 0 {
				l.startServer(t, i)
			}
			l.askRealServer(t, i)
		})
	}
}

func (l *namesLab) askRealServer(t *testing.T, i int) {
	s, n := dnsServers[i], sitesOfRecords+10*i
	dig := func(t *testing.T, from *lab.AttachedPod, family int, args string) string {
		return sh(t, from.Netns, "dig -r @%s -p %d +tries=1 +timeout=60 %s", l.dns.Addresses[family], s.port, args)
	}
	clock := regexp.MustCompile(`;; (Query time|WHEN):.*`)
	// ask requires that dig prints the same with and without the proxy, including the size.
	ask := func(t *testing.T, question, want string) {
		args := "+qid=7 +nocookie " + fmt.Sprintf(question, i)
		out := clock.ReplaceAllString(dig(t, l.client, 0, args), "")
		require.Equal(t, clock.ReplaceAllString(dig(t, l.neighbour, 0, args), ""), out)
		require.Regexp(t, want, out)
	}
	t.Run("B44 truncation, EDNS, DO and cookies", func(t *testing.T) {
		for f := range 2 {
			out := dig(t, l.client, f, "+dnssec +cookie "+s.name+".OK.test secret.test")
			require.Regexp(t, `(?s)Truncated, retrying in TCP.*ANSWER: 100,.*flags: do.*status: REFUSED`, out)
		}
		for n := range 100 {
			l.requireFirstSYN(t, site(sitesOfServers+100*i+n, 0))
		}
	})
	t.Run("B44 a compressed CNAME chain in mixed case, without AAAA", func(t *testing.T) {
		ask(t, "fIrSt%d.oThEr.TeSt. A", `(?s)ANSWER: 3,.*\n;fIrSt`)
		ask(t, "first%d.other.test AAAA", "status: NOERROR")
		l.requireFirstSYN(t, site(n, 0))
	})
	t.Run("B44 a search domain, and A and AAAA apart", func(t *testing.T) {
		ask(t, "+domain=ok.test +ndots=5 dual%d A", "ANSWER: 1,")
		l.requireFirstSYN(t, site(n+2, 0))
		requireOnly(t, l.client, site(n+2, 1))
		ask(t, "dual%d.ok.test AAAA", "ANSWER: 1,")
		l.requireFirstSYN(t, site(n+2, 1))
	})
	t.Run("TCP pipelining", func(t *testing.T) { l.pipelinedQueries(t, at(l.dns, 1, s.port), fmt.Sprintf("dual%d.ok.test.", i)) })
	t.Run("HTTPS hints", func(t *testing.T) {
		ask(t, "hint%d.ok.test HTTPS", "ipv4hint=")
		l.requireFirstSYN(t, site(n+1, 0))
	})
	t.Run("an unknown type", func(t *testing.T) { ask(t, "odd%d.ok.test TYPE65280", `# 2 C00C`) })
	for _, network := range []string{"udp", "tcp"}[:rounds(0, 2)] {
		t.Run("dnsperf with 40 outstanding queries by "+network, func(t *testing.T) {
			each := 5000
			if network == "tcp" && s.name == "dnsmasq" {
				each = 30 // it closes a connection after 100 queries
			}
			queries := strings.Repeat(fmt.Sprintf("dual%d.ok.test A\ndual%[1]d.ok.test AAAA\nfirst%[1]d.other.test A\nsecret.test A\n", i), each)
			out, err := runTool(l.client.Netns, queries, "dnsperf -s %s -p %d -m %s -q 40 -t 60", l.dns.Addresses[0], s.port, network)
			require.NoError(t, err, out)
			require.Regexp(t, fmt.Sprintf(`(?s)Queries lost: +0 .*NOERROR %d .*REFUSED %d `, 3*each, each), out)
			t.Log(regexp.MustCompile(`Queries per second.*`).FindString(out))
		})
	}
}
