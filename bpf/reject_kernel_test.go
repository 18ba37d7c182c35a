package bpf_test

import (
	"net/netip"

	"github.com/gopacket/gopacket/layers"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/flow/drop"
)

// rejects checks the setting deny-response, for a denial at egress and for one at ingress.
func rejects(s *balanced) {
	const configReject = 1 << 14
	s.setFlag(&endpoint{}, configReject, true)
	defer s.setFlag(&endpoint{}, configReject, false)
	open := s.p(s.A, s.B).udp(9, 9, "allowed")
	s.becomes(open, open)
	for i, denying := range []*endpoint{s.a, s.b} {
		s.apply(denying, slotDeny, uint32(2+2*i))
		for _, to := range []netip.Addr{s.B, s.S} {
			reset, query := s.p(to, s.A).tcp(80, 1, "RA"), s.p(s.A, to).udp(1, 80, "a question")
			reset.l4.(*layers.TCP).Ack, reset.l4.(*layers.TCP).Window = 1, 0
			for _, p := range [][2]packet{{s.p(s.A, to).tcp(1, 80, "S"), reset}, {query, s.unreachable(to, query)}} {
				r := s.send(p[0])
				require.Equal(s.t, drop.Policy, r.dropped())
				require.EqualValues(s.t, actRedirect, r.act)
				p[1].srcMAC, p[1].dstMAC = gatewayMAC, s.a.mac
				require.Equal(s.t, p[1].frame(s.t), append(r.frame, make([]byte, max(0, 60-len(r.frame)))...))
			}
			s.drops(s.p(s.A, to).tcp(1, 80, "R"), drop.Policy)
		}
		require.EqualValues(s.t, actShot, s.send(s.unreachable(s.B, open)).act, "an error gets no answer")
		s.apply(denying, slotAllow, uint32(3+2*i))
	}
	s.apply(s.b, slotDeny, 6)
	s.drops(s.p(s.far, s.B).tcp(1, 80, "S"), drop.Policy) // only pods of this node get answers
}
