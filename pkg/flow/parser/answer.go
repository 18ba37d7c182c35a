package parser

import (
	"net/netip"

	"golang.org/x/net/dns/dnsmessage"

	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/policy/types"
)

const maxTTL = 86400

// ParseDNSAnswer returns the question of an answer with its addresses, or nil if it has none. The message may be cut short.
func ParseDNSAnswer(message []byte) *flow.DNS {
	var p dnsmessage.Parser
	if h, err := p.Start(message); err != nil || !h.Response || h.OpCode != 0 || h.RCode != dnsmessage.RCodeSuccess {
		return nil
	}

	q, err := p.Question()
	if err != nil || p.SkipAllQuestions() != nil {
		return nil
	}
	name, err := types.ParseNameMatch(q.Name.String())
	if err != nil || name.IsPattern() {
		return nil
	}

	d := &flow.DNS{Query: string(name), TTL: maxTTL}
	for r, err := p.Answer(); err == nil; r, err = p.Answer() {
		d.TTL = min(d.TTL, r.Header.TTL)
		switch body := r.Body.(type) {
		case *dnsmessage.AResource:
			d.Addrs = append(d.Addrs, netip.AddrFrom4(body.A))
		case *dnsmessage.AAAAResource:
			d.Addrs = append(d.Addrs, netip.AddrFrom16(body.AAAA).Unmap())
		}
	}

	if len(d.Addrs) == 0 {
		return nil
	}
	return d
}
