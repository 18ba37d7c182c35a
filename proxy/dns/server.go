package dns

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/miekg/dns"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/policy/l7"
	"github.com/weirnet/weir/pkg/proxy/wire"
	"github.com/weirnet/weir/proxy/guard"
)

const (
	queryTimeout   = 10 * time.Second
	maxLoggedAddrs = 64
	noAnswer       = -1
)

// Names is the table of names.
type Names interface {
	// Learn returns nil if the answer may leave at once, or else a function that waits for that.
	Learn(wire.Answer) (hold func())
	// Selects reports whether a toFQDNs rule matches a name.
	Selects(name string) bool
}

// Config holds the needs of a Server.
type Config struct {
	Guard *guard.Guard
	Names Names
	// Dial connects to server in the name of client.
	Dial func(ctx context.Context, network string, client, server netip.AddrPort) (net.Conn, error)
	// Reply sends a datagram to client in the name of server.
	Reply func(client, server netip.AddrPort, data []byte) error
	// Refuse, unless it is nil, tells client that the UDP port of server is closed.
	Refuse func(client, server netip.AddrPort) error
	// Queries limits the queries in progress.
	Queries *guard.Quota
}

// Server proxies queries.
type Server struct {
	config Config

	mu  sync.Mutex
	udp map[guard.Tuple]*session
}

// NewServer returns a Server; it has nothing to start or stop.
func NewServer(config Config) *Server {
	return &Server{config: config, udp: map[guard.Tuple]*session{}}
}

// query is a query in progress. It holds a place of Config.Queries until finish.
type query struct {
	head
	tuple   guard.Tuple
	echo    []byte // header and question
	reply   func([]byte)
	sides   []guard.Side
	trusted bool      // the answer may teach names
	sent    time.Time // set by session.add
}

// begin returns nil for a message that must be dropped.
func (s *Server) begin(t guard.Tuple, data []byte, reply func([]byte)) *query {
	h := parseHead(data)
	switch {
	case h.response: // also a late answer, whose session has ended
	case !h.isQuery():
		s.config.Guard.Count(wire.DNSMalformed)
	case !s.config.Queries.Take(t):
		s.config.Guard.Count(wire.LimitQueries)
	default:
		return &query{head: h, tuple: t, echo: slices.Clone(data[:h.end]), reply: reply}
	}
	return nil
}

// admit reports whether the query is to be forwarded, and finishes it otherwise. Its arguments
// are the results of Flow.Rules.
func (s *Server) admit(q *query, sides []guard.Side, err error) bool {
	if err != nil {
		s.finish(q, nil, wire.DNS{}, "")
		return false
	}
	settings := s.config.Guard.DNS()
	for i := range sides {
		q.sides = sides[:i+1]
		d := l7.MatchDNS(q.question.Name, sides[i].Sets[:]...)
		if !sides[i].Decide(d) {
			rcode := dns.RcodeRefused
			if settings.NameError || fromSearchList(q.question.Name, sides[i].Sets[:]...) {
				rcode = dns.RcodeNameError
			}
			s.finish(q, errorAnswer(q.echo, rcode), wire.DNS{RCode: rcode}, "")
			return false
		}
		q.trusted = !sides[i].Access.Ingress && mayTeach(q.tuple.Server.Addr(), identity.NumericIdentity(sides[i].Access.DestinationIdentity), d, settings)
	}
	return true
}

// mayTeach reports whether the answers of a server count for the toFQDNs of the pod that asked.
func mayTeach(server netip.Addr, id identity.NumericIdentity, d l7.Decision, settings wire.DNSConfig) bool {
	node, pod := identity.IsNode(id), identity.IsPod(id)
	switch {
	case node || slices.Contains(settings.Servers, server):
		return true
	case len(settings.Namespaces) > 0:
		return pod && d.ServerNamespace != "" && slices.Contains(settings.Namespaces, d.ServerNamespace)
	}
	return pod || d.Allowed && !d.AnyServer
}

// answer learns from the server's answer and passes it on. It does not keep data. An answer
// that must be held is sent by a goroutine of held.
func (s *Server) answer(q *query, h head, data []byte, held *sync.WaitGroup) {
	record := wire.DNS{RCode: int(data[3] & 0xf)}
	a, others, err := parseAnswer(q.question.Name, data)
	if err != nil {
		s.config.Guard.Count(wire.DNSMalformed)
	}
	record.CNAMEs = a.Names[1:]
	if len(others) == 1 && others[0].Names[0] == q.question.Name {
		a, others = others[0], nil
	}
	record.TTL = a.TTL
	record.Addrs = slices.Clone(a.Addrs[:min(len(a.Addrs), maxLoggedAddrs)])
	switch {
	case h.end == 0:
	case len(a.Addrs)+len(others) == 0:
		if err == nil && q.trusted {
			s.noteEmptyAnswer(q, data)
		}
	case q.trusted:
		start := time.Now()
		holds := s.learn(q, a, nil)
		for _, other := range others {
			holds = s.learn(q, other, holds)
		}
		if holds != nil {
			data := slices.Clone(data)
			held.Go(func() {
				for _, hold := range holds {
					hold()
				}
				record.Held = time.Since(start)
				s.finish(q, data, record, "")
			})
			return
		}
		record.Held = time.Since(start)
	case len(q.sides) > 0 && slices.ContainsFunc(a.Names, s.config.Names.Selects):
		s.config.Guard.Count(wire.NamesUntrusted)
	}
	s.finish(q, data, record, "")
}

// learn passes an answer to the table, and appends the function that waits for its addresses.
func (s *Server) learn(q *query, a wire.Answer, holds []func()) []func() {
	if len(a.Addrs) == 0 {
		return holds
	}
	client := &q.sides[0].Access
	a.Endpoint, a.Server, a.ServerIdentity = client.Endpoint, q.tuple.Server, client.DestinationIdentity
	if hold := s.config.Names.Learn(a); hold != nil {
		return append(holds, hold)
	}
	return holds
}

// unreachable ends a query without an answer. Even SERVFAIL would make a dead server look alive.
func (s *Server) unreachable(q *query) {
	s.finish(q, nil, wire.DNS{RCode: noAnswer}, "the server cannot be reached")
}

// finish logs a query and sends its answer, if it has one.
func (s *Server) finish(q *query, answer []byte, record wire.DNS, reason string) {
	record.Name, record.Type = q.question.Name, dns.Type(q.question.Qtype).String()
	for i := range q.sides {
		a := q.sides[i].Access
		a.DNS, a.Reason, a.Latency = &record, reason, time.Since(a.Time)
		s.config.Guard.Log(a)
	}
	if answer != nil {
		q.reply(answer)
	}
	s.config.Queries.Release(q.tuple)
}
