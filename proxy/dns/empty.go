package dns

import "github.com/miekg/dns"

// keepsAnswers is a Names that keeps a pod's addresses until the next answer, so it needs the empty ones too.
type keepsAnswers interface {
	NoAddresses(endpoint uint16, name string, ipv4 bool)
}

// noteEmptyAnswer passes on that a name has no address. A failure or a truncated answer does not say that.
func (s *Server) noteEmptyAnswer(q *query, data []byte) {
	const truncated = 0x02
	rcode := int(data[3] & 0xf)
	isFinal := data[2]&truncated == 0 && (rcode == dns.RcodeSuccess || rcode == dns.RcodeNameError)
	isIPv4 := q.question.Qtype == dns.TypeA

	if names, ok := s.config.Names.(keepsAnswers); ok && isFinal && (isIPv4 || q.question.Qtype == dns.TypeAAAA) {
		names.NoAddresses(q.sides[0].Access.Endpoint, q.question.Name, isIPv4)
	}
}
