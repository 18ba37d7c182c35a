package dns

import (
	"encoding/binary"
	"math"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/proxy/wire"
)

const (
	headerLen = 12
	maxChain  = 16 // names of a CNAME chain
)

// head is the header of a message and its question.
type head struct {
	id       uint16
	response bool
	question dns.Question // with a canonical name
	end      int          // offset behind the question; 0 unless there is exactly one
}

// parseHead reads no records, so that unknown or malformed ones do not matter. It takes no
// compressed question: a pointer could only lead forward or into the header, and servers
// disagree about those.
func parseHead(data []byte) (h head) {
	if len(data) < headerLen {
		return h
	}
	h.id, h.response = binary.BigEndian.Uint16(data), data[2]&0x80 != 0
	end := headerLen
	for end < len(data) && data[end] != 0 && data[end] < 64 {
		end += 1 + int(data[end])
	}
	if binary.BigEndian.Uint16(data[4:]) != 1 || end+5 > len(data) || data[end] != 0 {
		return h
	}
	if name, _, err := dns.UnpackDomainName(data, headerLen); err == nil {
		h.end, h.question = end+5, dns.Question{
			Name: types.CanonicalName(name), Qtype: binary.BigEndian.Uint16(data[end+1:]), Qclass: binary.BigEndian.Uint16(data[end+3:]),
		}
	}
	return h
}

func (h head) isQuery() bool { return h.end != 0 && !h.response }

// errorAnswer makes an answer from the header and the question of a query.
func errorAnswer(query []byte, rcode int) []byte {
	const response, opcodeAndRD, recursionAvailable = 0x80, 0x79, 0x80
	answer := slices.Clone(query)
	answer[2], answer[3] = response|query[2]&opcodeAndRD, recursionAvailable|byte(rcode)
	clear(answer[6:headerLen])
	return answer
}

// parseAnswer returns the addresses at the end of the CNAME chain that starts at name. If there
// are none, others has the result of offChain.
func parseAnswer(name string, data []byte) (a wire.Answer, others []wire.Answer, err error) {
	a = wire.Answer{Names: []string{name}}
	var m dns.Msg
	if err := m.Unpack(data); err != nil || m.Rcode != dns.RcodeSuccess || m.Opcode != dns.OpcodeQuery {
		return a, nil, err
	}
	least := uint32(math.MaxInt32)
	use := func(r dns.RR) {
		if least = min(least, r.Header().Ttl); r.Header().Ttl > math.MaxInt32 {
			least = 0 // RFC 2181, section 8
		}
		a.TTL = least
	}
	add := func(r dns.RR, ips ...net.IP) {
		for _, ip := range ips {
			if addr, ok := netip.AddrFromSlice(ip); ok {
				a.Addrs = append(a.Addrs, addr.Unmap())
				use(r)
			}
		}
	}
	for len(a.Names) <= maxChain {
		var alias *dns.CNAME
		for _, r := range m.Answer {
			if h := r.Header(); h.Class != dns.ClassINET || !strings.EqualFold(strings.TrimSuffix(h.Name, "."), name) {
				continue
			}
			switch r := r.(type) {
			case *dns.CNAME:
				alias = r
			case *dns.A:
				add(r, r.A)
			case *dns.AAAA:
				add(r, r.AAAA)
			case *dns.SVCB:
				add(r, hints(r)...)
			case *dns.HTTPS:
				add(r, hints(&r.SVCB)...)
			}
		}
		// Addresses beside a CNAME are not the target's: a zone could plant them on any name.
		if alias == nil || len(a.Addrs) > 0 {
			break
		}
		use(alias)
		name = types.CanonicalName(alias.Target)
		a.Names = append(a.Names, name)
	}
	if len(a.Addrs) == 0 {
		others = offChain(a.Names[0], &m)
	}
	return a, others, nil
}

func hints(r *dns.SVCB) (ips []net.IP) {
	for _, v := range r.Value {
		switch v := v.(type) {
		case *dns.SVCBIPv4Hint:
			ips = append(ips, v.Hint...)
		case *dns.SVCBIPv6Hint:
			ips = append(ips, v.Hint...)
		}
	}
	return ips
}
