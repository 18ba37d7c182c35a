package cmd

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"syscall"
	"time"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/maps/flowmap"
	"github.com/weirnet/weir/pkg/maps/proxymap"
	"github.com/weirnet/weir/pkg/policy/l7"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/proxy/wire"
	"github.com/weirnet/weir/proxy/guard"
	"github.com/weirnet/weir/proxy/socket"
	"github.com/weirnet/weir/proxy/tlsproxy"
)

// helloMemory allows 128 MiB of incomplete ClientHellos.
var helloMemory = guard.NewQuota(128 << 20 / tlsproxy.MemoryUnit)

const helloTimeout = 10 * time.Second

func readRow(rows *flowmap.Map, t guard.Tuple) (guard.Row, bool) {
	protocol := uint8(syscall.IPPROTO_TCP)
	if t.UDP {
		protocol = syscall.IPPROTO_UDP
	}
	r, found, err := rows.Get(t.Client, t.Server, protocol)
	end := func(s flowmap.Side) guard.End {
		return guard.End{Sets: [2]types.L7SetID{types.L7SetID(s.Sets[0]), types.L7SetID(s.Sets[1])}, Endpoint: s.Endpoint, Audit: s.Audit}
	}
	return guard.Row{
		ClientIdentity: identity.NumericIdentity(r.ClientIdentity), ServerIdentity: identity.NumericIdentity(r.ServerIdentity),
		Egress: end(r.Egress), Ingress: end(r.Ingress), Denied: r.Denied,
	}, found && err == nil
}

// serveListener starts to read a listener and announces it to the programs.
func (p *proxy) serveListener(s socket.Socket, chosen *proxymap.Map) error {
	var ip net.IP
	udp, isUDP := s.(*net.UDPConn)
	if isUDP {
		ip = udp.LocalAddr().(*net.UDPAddr).IP
		p.readers.Go(func() { socket.Serve(udp, p.dns.ServeUDP) })
	} else {
		l := s.(net.Listener)
		ip = l.Addr().(*net.TCPAddr).IP
		p.readers.Go(func() { accept(l, p.guard, p.admit) })
	}
	return socket.WithFD(s, func(fd int) error { return chosen.Put(isUDP, ip.To4() == nil, fd) })
}

// accept calls handle for each connection until l is closed.
func accept(l net.Listener, g *guard.Guard, handle func(net.Conn)) {
	for {
		switch c, err := l.Accept(); {
		case err == nil:
			handle(c)
		case errors.Is(err, net.ErrClosed):
			return
		default: // no descriptors or no memory
			g.Count(wire.LimitConnections)
			time.Sleep(tick)
		}
	}
}

// admit passes a client's connection to its protocol. The local address is the original destination.
func (p *proxy) admit(conn net.Conn) {
	c := conn.(*net.TCPConn)
	t := guard.Tuple{Client: c.RemoteAddr().(*net.TCPAddr).AddrPort(), Server: c.LocalAddr().(*net.TCPAddr).AddrPort()}
	server := p.gate.Take(t)
	refuse := func() {
		if socket.Quick(c).Reset(); server != nil {
			socket.Quick(server).Reset()
		}
	}
	if !p.connections.Take(t) {
		p.guard.Count(wire.LimitConnections)
		refuse()
		return
	}
	done := func() { p.connections.Release(t) }
	go func() {
		flow := p.guard.Flow(t)
		switch parser := p.parserOf(flow); {
		case parser == types.ParserHTTP:
			p.http.Serve(c, server, flow, done)
		case parser == types.ParserTLS:
			p.tls.Serve(c, server, flow, done)
		case parser == types.ParserDNS:
			p.dns.ServeTCP(socket.Quick(c), server, flow)
			done()
		default:
			refuse()
			done()
		}
	}()
}

// attachGate lets the listeners wait for the servers, if it can.
func (p *proxy) attachGate() {
	for _, s := range p.listeners {
		if l, ok := s.(*net.TCPListener); ok {
			if err := p.gate.Attach(l); err != nil {
				p.log.Warn("connections will open even if their server is down", "error", err)
				p.gateProblem.Store(err.Error())
			}
		}
	}
}

// dialAllowed connects to a server after a verdict.
func (p *proxy) dialAllowed(ctx context.Context, network string, client, server netip.AddrPort) (net.Conn, error) {
	if network == "tcp" {
		p.early.NoteAllowed(guard.Tuple{Client: client, Server: server})
	}
	return p.dial(ctx, network, client, server)
}

// dial connects to a server in the name of a client.
func (p *proxy) dial(ctx context.Context, network string, client, server netip.AddrPort) (net.Conn, error) {
	return socket.Dial(ctx, network, client, server, func() bool {
		row, _ := p.guard.Flow(guard.Tuple{Client: client, Server: server, UDP: network == "udp"}).Row()
		return row.ClientIdentity == identity.ReservedWorldIPv4 || row.ClientIdentity == identity.ReservedWorldIPv6
	})
}

// parserOf returns ParserNone for a connection that must be refused.
func (p *proxy) parserOf(flow *guard.Flow) types.Parser {
	sides, err := flow.Rules()
	switch {
	case err != nil:
		return types.ParserNone
	case len(sides) == 0 && flow.Server.Port() == 53: // the rule became a plain allow during the handshake
		return types.ParserDNS
	case len(sides) == 0: // without rules, this one passes any protocol
		return types.ParserTLS
	}
	var sets []*l7.Set
	for _, s := range sides {
		sets = append(sets, s.Sets[:]...)
	}
	parser := l7.ParserOf(sets...)
	if parser == types.ParserNone {
		a := sides[0].Access
		a.HTTP, a.Reason = &wire.HTTP{}, "rules for two of HTTP, DNS and TLS apply to this connection"
		p.guard.Log(a)
	}
	return parser
}
