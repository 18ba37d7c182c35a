package dns

import (
	"math"
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/proxy/wire"
)

// maxTargets bounds the SRV targets that one answer teaches.
const maxTargets = 64

// offChain returns the addresses that clients take from an answer whose CNAME chain has none.
func offChain(name string, m *dns.Msg) (answers []wire.Answer) {
	if len(m.Question) != 1 {
		return nil
	}
	switch asked := m.Question[0].Qtype; asked {
	case dns.TypeA, dns.TypeAAAA:
		// A server that rewrites names may leave another owner, which musl and Go ignore. The
		// address counts only for the asked name, for which the server could give any.
		answers = appendAddresses(answers, name, m.Answer, func(h *dns.RR_Header) bool { return h.Rrtype == asked })
	case dns.TypeSRV:
		for _, target := range srvTargets(name, m.Answer) {
			answers = appendAddresses(answers, target, m.Extra, func(h *dns.RR_Header) bool { return ownedBy(h, target) })
		}
	}
	return answers
}

func ownedBy(h *dns.RR_Header, name string) bool {
	return strings.EqualFold(strings.TrimSuffix(h.Name, "."), name)
}

// srvTargets returns the targets inside the domain of the service. A zone could plant addresses
// on any other name.
func srvTargets(name string, records []dns.RR) (targets []string) {
	parts := dns.SplitDomainName(name)
	if len(parts) > 2 && strings.HasPrefix(parts[0], "_") && strings.HasPrefix(parts[1], "_") {
		parts = parts[2:]
	}
	domain := strings.Join(parts, ".") + "."

	for _, r := range records {
		srv, ok := r.(*dns.SRV)
		if !ok || len(parts) == 0 || !ownedBy(&srv.Hdr, name) || !dns.IsSubDomain(domain, srv.Target) {
			continue
		}
		if target := types.CanonicalName(srv.Target); len(targets) < maxTargets && !slices.Contains(targets, target) {
			targets = append(targets, target)
		}
	}
	return targets
}

// appendAddresses appends the wanted A and AAAA records as an answer for name, if there are any.
func appendAddresses(answers []wire.Answer, name string, records []dns.RR, wanted func(*dns.RR_Header) bool) []wire.Answer {
	a := wire.Answer{TTL: math.MaxInt32}
	for _, r := range records {
		var addr netip.Addr
		switch r := r.(type) {
		case *dns.A:
			addr, _ = netip.AddrFromSlice(r.A)
		case *dns.AAAA:
			addr, _ = netip.AddrFromSlice(r.AAAA)
		}

		if h := r.Header(); addr.IsValid() && h.Class == dns.ClassINET && wanted(h) {
			a.Addrs = append(a.Addrs, addr.Unmap())
			a.TTL = min(a.TTL, h.Ttl)
			if h.Ttl > math.MaxInt32 {
				a.TTL = 0 // RFC 2181, section 8
			}
		}
	}

	if a.Addrs == nil {
		return answers
	}
	a.Names = []string{name}
	return append(answers, a)
}
