package parser

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"
	dns "golang.org/x/net/dns/dnsmessage"

	"github.com/weirnet/weir/pkg/flow"
)

func dnsAnswer(t testing.TB, name string, code dns.RCode) []byte {
	asked, target := dns.MustNewName(name), dns.MustNewName("cdn.example.")
	text, err := (&dns.Message{
		Header: dns.Header{Response: true, RCode: code}, Questions: []dns.Question{{Name: asked, Type: dns.TypeA, Class: dns.ClassINET}},
		Answers: []dns.Resource{
			{Header: dns.ResourceHeader{Name: asked, TTL: 30}, Body: &dns.CNAMEResource{CNAME: target}},
			{Header: dns.ResourceHeader{Name: target, TTL: 60}, Body: &dns.AResource{A: [4]byte{192, 0, 2, 1}}},
			{Header: dns.ResourceHeader{Name: target, TTL: 60}, Body: &dns.AResource{A: [4]byte{192, 0, 2, 2}}},
		},
	}).Pack()
	require.NoError(t, err)
	return text
}

func TestACutAnswerGivesItsWholeRecordsUnderTheAskedName(t *testing.T) {
	text := dnsAnswer(t, "Pay.Example.", dns.RCodeSuccess)
	require.Len(t, ParseDNSAnswer(text).Addrs, 2)
	require.Equal(t, &flow.DNS{Query: "pay.example", TTL: 30, Addrs: []netip.Addr{netip.MustParseAddr("192.0.2.1")}}, ParseDNSAnswer(text[:len(text)-1]))
}

func TestErrorsAndOddNamesNameNothing(t *testing.T) {
	require.Nil(t, ParseDNSAnswer(dnsAnswer(t, "pay.example.", dns.RCodeNameError)))
	for _, name := range []string{"*.example.", "**.", ".", "a\n- b.example.", "<b>.example."} {
		require.Nil(t, ParseDNSAnswer(dnsAnswer(t, name, dns.RCodeSuccess)), name)
	}
}

func FuzzParse(f *testing.F) {
	f.Add(dnsAnswer(f, "pay.example.", dns.RCodeSuccess))
	f.Fuzz(func(t *testing.T, message []byte) {
		if d := ParseDNSAnswer(message); d != nil {
			require.Regexp(t, `^[a-z0-9_.-]+$`, d.Query)
		}
	})
}
