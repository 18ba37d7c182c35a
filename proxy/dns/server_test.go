package dns

import (
	"context"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/proxy/wire"
	"github.com/weirnet/weir/proxy/guard"
)

// rig is one flow whose client and server the test plays. The rule allows *.test.
type rig struct {
	*Server
	t        *testing.T
	server   identity.NumericIdentity
	learned  chan wire.Answer
	release  chan struct{} // of answers for held.test
	ask      func([]byte)
	received func() []byte // by the client
	upstream func() []byte // the next query at the server
	respond  func([]byte)
}

func (r *rig) Selects(string) bool { return true }

func (r *rig) Learn(a wire.Answer) func() {
	if r.learned <- a; a.Names[0] == "held.test" {
		return func() { <-r.release }
	}
	return nil
}

func (r *rig) policy(anyServer bool, settings wire.DNSConfig) {
	require.NoError(r.t, r.config.Guard.SetPolicy(wire.Policy{DNS: settings, Sets: map[types.L7SetID]types.L7Set{
		1: {Parser: types.ParserDNS, Rules: []types.L7Rule{{ID: 1, DNS: []types.NameMatch{"*.test"}, AnyServer: anyServer}}}}}))
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func newRig(t *testing.T, network string) *rig {
	r := &rig{t: t, server: identity.ReservedWorldIPv4, learned: make(chan wire.Answer, 1000), release: make(chan struct{})}
	replies := make(chan []byte, 1000)
	r.Server = NewServer(Config{Names: r, Queries: guard.NewQuota(4000),
		Guard: guard.New(func(guard.Tuple) (guard.Row, bool) {
			return guard.Row{ServerIdentity: r.server, Egress: guard.End{Sets: [2]types.L7SetID{1}}}, true
		}),
		Dial: func(_ context.Context, n string, _, to netip.AddrPort) (net.Conn, error) {
			return net.Dial(n, to.String())
		},
		Reply: func(_, _ netip.AddrPort, data []byte) error { replies <- slices.Clone(data); return nil },
	})
	r.policy(false, wire.DNSConfig{})
	t.Cleanup(func() {
		require.Eventually(t, func() bool {
			r.mu.Lock()
			defer r.mu.Unlock()
			return r.config.Queries.Used()+len(r.udp) == 0
		}, time.Minute, time.Millisecond, "a query or a session is left")
	})
	if network == "udp" {
		server := must(net.ListenPacket("udp", "127.0.0.1:0"))
		t.Cleanup(func() { server.Close() })
		var from net.Addr
		r.ask = func(data []byte) { r.ServeUDP(netip.AddrPort{}, server.LocalAddr().(*net.UDPAddr).AddrPort(), data) }
		r.received = func() []byte { return <-replies }
		r.respond = func(data []byte) { must(server.WriteTo(data, from)) }
		r.upstream = func() []byte {
			data, n := make([]byte, 1000), 0
			n, from, _ = server.ReadFrom(data)
			return data[:n]
		}
		return r
	}
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	client := must(net.Dial("tcp", l.Addr().String()))
	t.Cleanup(func() { l.Close(); client.Close() })
	go r.ServeTCP(must(l.Accept()), nil, r.config.Guard.Flow(guard.Tuple{Server: l.Addr().(*net.TCPAddr).AddrPort()}))
	var server net.Conn
	r.ask = func(data []byte) { writeMessage(client, data) }
	r.received = func() []byte { return must(readMessage(client)) }
	r.respond = func(data []byte) { writeMessage(server, data) }
	r.upstream = func() []byte {
		if server == nil {
			server = must(l.Accept())
			t.Cleanup(func() { server.Close() })
		}
		return must(readMessage(server))
	}
	return r
}

// exchange checks that a query for a.test and its answer pass unchanged.
func (r *rig) exchange(answer []byte) {
	r.ask(question(1, "a.TeSt."))
	require.Equal(r.t, question(1, "a.TeSt."), r.upstream())
	r.respond(answer)
	require.Equal(r.t, answer, r.received())
}

func (r *rig) good() []byte { return response(r.t, 1, "a.TeSt.", "a.test. A 1.1.1.1") }

func bothNetworks(t *testing.T, test func(*testing.T, *rig)) {
	for _, network := range []string{"udp", "tcp"} {
		t.Run(network, func(t *testing.T) { test(t, newRig(t, network)) })
	}
}

func TestBytesPassVerbatim(t *testing.T) {
	bothNetworks(t, func(t *testing.T, r *rig) {
		r.exchange(r.good()[:len(r.good())-1])
		require.EqualValues(t, 1, r.config.Guard.Problems()[wire.DNSMalformed])
		r.exchange([]byte{0, 1, 0x80, dns.RcodeFormatError, 11: 0})
		require.Empty(t, r.learned)
		r.exchange(response(t, 1, "a.test.", strings.Repeat("a.test. A 1.1.1.1;", 3999)+"a.test. A 2.2.2.2"))
		require.Len(t, (<-r.learned).Addrs, 4000)
		for range 200 { // on one connection
			r.exchange(r.good())
		}
	})
}

func TestAForbiddenQueryNeverReachesTheServer(t *testing.T) {
	bothNetworks(t, func(t *testing.T, r *rig) {
		for name, rcode := range map[string]int{"Evil.com.": dns.RcodeRefused, `a\.test.`: dns.RcodeRefused, "a.b.test.": dns.RcodeNameError} {
			r.policy(false, wire.DNSConfig{NameError: rcode == dns.RcodeNameError})
			r.ask(question(7, name))
			var m dns.Msg
			require.NoError(t, m.Unpack(r.received()))
			require.Equal(t, []any{uint16(7), name, rcode}, []any{m.Id, m.Question[0].Name, m.Rcode})
			require.Equal(t, wire.Denied, r.config.Guard.TakeLog()[0].Verdict)
		}
		r.exchange(r.good())
	})
}

// Both queries use one port and one id (trap 3).
func TestCorrection3AHeldAnswerDelaysNoOther(t *testing.T) {
	bothNetworks(t, func(t *testing.T, r *rig) {
		held := response(t, 1, "held.test.", "held.test. A 2.2.2.2")
		r.ask(question(1, "held.test."))
		r.upstream()
		r.respond(held)
		r.exchange(r.good())
		close(r.release)
		require.Equal(t, held, r.received())
	})
}

func TestAnAnswerToAnotherQuestionTeachesNothing(t *testing.T) {
	bothNetworks(t, func(t *testing.T, r *rig) {
		r.ask(question(1, "a.test."))
		r.upstream()
		r.respond(response(t, 2, "a.test.", "a.test. A 6.6.6.6"))
		r.respond(response(t, 1, "b.test.", "b.test. A 6.6.6.6; a.test. A 6.6.6.6"))
		r.respond(r.good())
		require.Equal(t, "1.1.1.1", (<-r.learned).Addrs[0].String())
	})
}

func TestAServerThatThePodChoseTeachesOnlyIfItIsKnown(t *testing.T) {
	r := newRig(t, "udp")
	r.policy(true, wire.DNSConfig{})
	for _, r.server = range []identity.NumericIdentity{identity.ReservedWorldIPv4, identity.MinLocalIdentity, identity.ReservedUnknownPod} {
		r.exchange(r.good())
	}
	require.Empty(t, r.learned)
	require.EqualValues(t, 3, r.config.Guard.Problems()[wire.NamesUntrusted])
	for _, r.server = range []identity.NumericIdentity{identity.ReservedHost, identity.MinimalNumericIdentity} {
		r.exchange(r.good())
	}
	r.server = identity.ReservedWorldIPv4
	r.policy(true, wire.DNSConfig{Servers: []netip.Addr{netip.MustParseAddr("127.0.0.1")}})
	r.exchange(r.good())
	require.Len(t, r.learned, 3)
}

func TestTrap10OtherProtocolsAreNeverAnswered(t *testing.T) {
	r := newRig(t, "udp")
	random := rand.NewChaCha8([32]byte{})
	for size := range 1000 {
		data := make([]byte, size)
		random.Read(data)
		r.ask(data)
	}
	r.ask(r.good())
	two := new(dns.Msg).SetQuestion("a.test.", dns.TypeA)
	two.Question = append(two.Question, dns.Question{Name: "evil.com.", Qtype: dns.TypeA, Qclass: dns.ClassINET})
	r.ask(must(two.Pack()))
	r.exchange(r.good()) // the first message at both ends
}

func TestAClosedPortIsRefusedAndNotAnswered(t *testing.T) {
	r := newRig(t, "udp")
	closed := must(net.ListenPacket("udp", "127.0.0.1:0"))
	require.NoError(t, closed.Close())
	reactions := make(chan string, 10)
	r.config.Reply = func(_, _ netip.AddrPort, _ []byte) error { reactions <- "an answer"; return nil }
	r.config.Refuse = func(_, _ netip.AddrPort) error { reactions <- "a refusal"; return nil }

	for id := range uint16(2) { // as for A and AAAA
		r.ServeUDP(netip.AddrPort{}, closed.LocalAddr().(*net.UDPAddr).AddrPort(), question(id, "a.test."))
	}
	require.Equal(t, "a refusal", <-reactions)
	require.Equal(t, "the server cannot be reached", r.config.Guard.TakeLog()[0].Reason)
}
