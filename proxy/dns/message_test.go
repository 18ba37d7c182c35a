package dns

import (
	"fmt"
	"strings"
	"testing"

	"github.com/miekg/dns"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/policy/types"
)

func question(id uint16, name string) []byte {
	m := new(dns.Msg).SetQuestion(name, dns.TypeA).SetEdns0(4096, true)
	m.Id, m.IsEdns0().Option = id, []dns.EDNS0{&dns.EDNS0_LOCAL{Code: 65001, Data: []byte("unknown")}}
	data, _ := m.Pack()
	return data
}

// response has the records, which semicolons separate, and a forged one in each other section.
func response(t testing.TB, id uint16, name, records string) []byte {
	m := new(dns.Msg).SetQuestion(name, dns.TypeA)
	for text := range strings.SplitSeq(name+" A 6.6.6.6;"+records, ";") {
		r, err := dns.NewRR(strings.TrimSpace(text))
		require.NoError(t, err)
		m.Answer = append(m.Answer, r)
	}
	m.Id, m.Response, m.Compress, m.Ns, m.Extra, m.Answer = id, true, true, m.Answer[:1], m.Answer[:1], m.Answer[1:]
	data, err := m.Pack()
	require.NoError(t, err)
	return data
}

var answers = map[string][2]string{
	"addresses":                 {"a. 9 A 1.1.1.1; a. 7 AAAA ::2", "{[a] [1.1.1.1 ::2] 7}"},
	"CNAME chain in any order":  {"c. 9 A 1.1.1.1; b. 5 CNAME c.; a. 9 CNAME b.", "{[a b c] [1.1.1.1] 5}"},
	"mixed case":                {"A. 9 CNAME bB.; Bb. 9 A 1.1.1.1", "{[a bb] [1.1.1.1] 9}"},
	"broken chain":              {"a. 9 CNAME b.; c. 9 CNAME d.; d. 9 A 1.1.1.1", "{[a b] [] 9}"},
	"unrelated record":          {"b. 1 A 2.2.2.2; a. 9 A 1.1.1.1", "{[a] [1.1.1.1] 9}"},
	"address beside a CNAME":    {"a. 9 CNAME bank.; a. 9 A 1.1.1.1", "{[a] [1.1.1.1] 9}"},
	"other class, unknown type": {`a. 9 CH A 1.1.1.1; a. 9 TYPE999 \# 1 00`, "{[a] [] 0}"},
	"HTTPS and SVCB hints":      {"a. 9 HTTPS 1 . ipv4hint=1.1.1.1; a. 9 SVCB 1 b. ipv6hint=::2", "{[a] [1.1.1.1 ::2] 9}"},
	"negative TTL":              {"a. 4294967295 A 1.1.1.1", "{[a] [1.1.1.1] 0}"},
	"loop":                      {"a. 9 CNAME a.", "{[a" + strings.Repeat(" a", maxChain) + "] [] 9}"},
}

func TestOnlyRecordsOnTheChainTeach(t *testing.T) {
	for name, c := range answers {
		a, _, err := parseAnswer("a", response(t, 1, "a.", c[0]))
		require.NoError(t, err, name)
		require.Equal(t, c[1], fmt.Sprintf("{%v %v %v}", a.Names, a.Addrs, a.TTL), name)
	}
}

// G18: no message crashes a parser, and the judged name is the one that a full parser reads.
func FuzzMessage(f *testing.F) {
	f.Add(question(1, `A\.b.test.`))
	f.Add(append(question(1, "a.")[:headerLen], 0xc0, headerLen, 0, 1, 0, 1))
	for _, c := range answers {
		f.Add(response(f, 1, "a.", c[0]))
	}
	for _, c := range offChainCases {
		f.Add(c.pack(f))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		h := parseHead(data)
		a, others, err := parseAnswer(h.question.Name, data)
		require.True(t, len(others) <= maxTargets && (others == nil || err == nil && a.Addrs == nil))
		for _, other := range others { // no answer teaches a name of another domain
			name, asked := other.Names[0]+".", h.question.Name+"."
			require.NotEmpty(t, other.Addrs)
			require.True(t, name == asked || dns.CompareDomainName(name, asked) >= max(1, dns.CountLabel(asked)-2), "%s for %s", name, asked)
		}
		require.True(t, len(a.Names) <= maxChain+1 && (err == nil || a.Addrs == nil))
		if !h.isQuery() {
			return
		}
		var refusal, full dns.Msg
		require.NoError(t, refusal.Unpack(errorAnswer(data[:h.end], dns.RcodeRefused)))
		require.True(t, refusal.Response && refusal.Id == h.id)
		require.Equal(t, h.question.Name, types.CanonicalName(refusal.Question[0].Name))
		if full.Unpack(data) == nil {
			require.Equal(t, refusal.Question, full.Question)
		}
	})
}
