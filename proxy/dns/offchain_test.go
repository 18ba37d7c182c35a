package dns

import (
	"fmt"
	"strings"
	"testing"

	"github.com/miekg/dns"
	"github.com/stretchr/testify/require"
)

type offChainCase struct {
	name                     string
	asked                    uint16
	answer, additional, want string
}

func (c offChainCase) pack(t testing.TB) []byte {
	parse := func(texts string) (records []dns.RR) {
		for text := range strings.FieldsFuncSeq(texts, func(r rune) bool { return r == ';' }) {
			r, err := dns.NewRR(text)
			require.NoError(t, err)
			records = append(records, r)
		}
		return records
	}
	m := new(dns.Msg).SetQuestion(c.name+".", c.asked)
	m.Response, m.Answer, m.Extra = true, parse(c.answer), parse(c.additional)
	return must(m.Pack())
}

var offChainCases = map[string]offChainCase{
	"another owner":              {"a", dns.TypeA, "b. 9 A 1.1.1.1;b. 9 AAAA ::1", "a. A 6.6.6.6", "[a] [1.1.1.1] 9"},
	"not for a CNAME's target":   {"a", dns.TypeA, "a. CNAME bank.;b. 9 A 1.1.1.1", "", "[a] [1.1.1.1] 9"},
	"not beside a proper record": {"a", dns.TypeA, "a. A 1.1.1.1;b. A 6.6.6.6", "", ""},
	"not for another type":       {"a", dns.TypeTXT, "b. A 6.6.6.6", "", ""},
	"SRV targets": {"_db._tcp.x", dns.TypeSRV, "_db._tcp.x. SRV 0 0 1 A.x.;_db._tcp.x. SRV 0 0 1 b.x.",
		"a.x. 9 A 1.1.1.1;b.x. 7 AAAA ::2;c.x. A 6.6.6.6", "[a.x] [1.1.1.1] 9[b.x] [::2] 7"},
	"SRV target in another domain": {"_db._tcp.x", dns.TypeSRV, "_db._tcp.x. SRV 0 0 1 bank.", "bank. A 6.6.6.6", ""},
	"SRV of another name":          {"_db._tcp.x", dns.TypeSRV, "y. SRV 0 0 1 a.x.", "a.x. A 6.6.6.6", ""},
}

func TestRecordsOffTheChainTeachOnlyTheAskedNameOrItsTargets(t *testing.T) {
	for name, c := range offChainCases {
		_, others, err := parseAnswer(c.name, c.pack(t))
		require.NoError(t, err, name)
		var got strings.Builder
		for _, a := range others {
			fmt.Fprint(&got, a.Names, a.Addrs, a.TTL)
		}
		require.Equal(t, c.want, got.String(), name)
	}
}
