package lab

import (
	"fmt"
	"net"
	"net/netip"
	"strings"

	dns "golang.org/x/net/dns/dnsmessage"
)

// answerDNS answers a query with the addresses of the outside host whose name is its first
// label. It returns any other datagram unchanged.
func answerDNS(data []byte, hosts []*AttachedHost) []byte {
	var query dns.Message
	if query.Unpack(data) != nil || query.Response || len(query.Questions) != 1 {
		return data
	}
	q := query.Questions[0]
	m := dns.Message{Header: query.Header, Questions: query.Questions}
	m.Response, m.RecursionAvailable, m.RCode = true, true, dns.RCodeNameError
	label, _, _ := strings.Cut(q.Name.String(), ".")
	head := dns.ResourceHeader{Name: q.Name, Class: dns.ClassINET, TTL: 60}
	for _, h := range hosts {
		if !strings.EqualFold(h.Name, label) {
			continue
		}
		m.RCode = dns.RCodeSuccess
		for _, a := range h.Addresses {
			if a.Is4() && q.Type == dns.TypeA {
				m.Answers = append(m.Answers, dns.Resource{Header: head, Body: &dns.AResource{A: a.As4()}})
			} else if a.Is6() && q.Type == dns.TypeAAAA {
				m.Answers = append(m.Answers, dns.Resource{Header: head, Body: &dns.AAAAResource{AAAA: a.As16()}})
			}
		}
	}
	if answer, err := m.Pack(); err == nil {
		return answer
	}
	return data
}

func askDNS(c net.Conn, r Request) (string, error) {
	name, err := dns.NewName(strings.TrimSuffix(r.Target, ".") + ".")
	m := dns.Message{Questions: []dns.Question{{Name: name, Type: dns.TypeA, Class: dns.ClassINET}}}
	query, packErr := m.Pack()
	if err != nil || packErr != nil {
		return "", fmt.Errorf("%q is not a DNS name, such as rates.example.com", r.Target)
	}
	if _, err := c.Write(query); err != nil {
		return "", err
	}
	answer := make([]byte, 1<<16)
	n, err := c.Read(answer)
	if err == nil {
		err = m.Unpack(answer[:n])
	}
	if err != nil {
		return "", err
	}
	for _, record := range m.Answers {
		if a, ok := record.Body.(*dns.AResource); ok {
			return netip.AddrFrom4(a.A).String(), nil
		}
	}
	if m.RCode == dns.RCodeRefused {
		return "refused", nil
	}
	return "no-address", nil
}
