package recorder

import (
	"net/netip"
	"time"

	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/flow/drop"
	"github.com/weirnet/weir/pkg/flow/monitor"
	"github.com/weirnet/weir/pkg/ipcache"
	"github.com/weirnet/weir/pkg/policy"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
)

// verdicts presumes a backend for a frontend whose translation is not known, which must not count as the world.
func (l *ConnectionLister) verdicts(g group, opened time.Time) []flow.Flow {
	backends, isFrontend := l.BackendsOf(g.server)
	untranslated := g.presumed || (isFrontend && !g.service)
	switch {
	case untranslated && len(backends) == 0:
		return nil
	case untranslated:
		g.called = g.server.Addr
		g.server.Addr = backends[0]
		g.service = true
		g.presumed = true
	}
	return l.judge(g, opened)
}

// judge returns the verdicts of the local ends, or none if one of them drops the next packet.
func (l *ConnectionLister) judge(g group, opened time.Time) (verdicts []flow.Flow) {
	e, client, server := l.eventOf(g)
	toItself := g.client == g.server.Addr.Addr()
	if toItself || g.presumed {
		server = nil
	}

	port := e.Destination.Port
	if e.Protocol.IsICMP() {
		e.ICMPType, _ = e.Protocol.ICMPType("EchoRequest")
		port = uint16(e.ICMPType)
	}

	ends := []struct {
		*endpoint.Row
		direction policytypes.Direction
		peer      monitor.Peer
	}{
		{client, policytypes.Egress, e.Destination},
		{server, policytypes.Ingress, e.Source},
	}
	for _, end := range ends {
		if end.Row == nil {
			continue
		}

		e, decision := e, policytypes.Decision{Verdict: policytypes.Allow}
		if !toItself {
			realized := policy.MapState(end.RealizedPolicy)
			decision = realized.Decide(end.direction, end.peer.Identity, end.peer.PrefixIdentity, e.Protocol, port)
		}
		if end.direction == policytypes.Egress {
			e, decision = l.byCalledAddress(g, end.Row, e, decision)
		}

		e.Endpoint = end.ID
		e.Direction = end.direction
		e.Rule = decision.Rule
		f, present := l.Names.Ongoing(e, opened)
		denied := decision.Verdict != policytypes.Allow
		if !present || (denied && !end.SettingsInForce().Audit) {
			return nil
		}

		if denied {
			f.Type = flow.Audit
			f.Verdict, f.Reason = policytypes.Deny, drop.Policy
			e.Rule = l.RuleAfterLookup(&f)
			if e.Rule != 0 {
				f, _ = l.Names.Ongoing(e, opened)
			}
		}
		verdicts = append(verdicts, f)
	}
	return verdicts
}

// eventOf returns an allowing verdict with the identities that the programs would find, and the local ends.
func (l *ConnectionLister) eventOf(g group) (e monitor.Event, client, server *endpoint.Row) {
	e = monitor.Event{Time: time.Now(), Type: flow.Verdict, Verdict: policytypes.Allow, Protocol: g.server.Proto, Service: g.service}
	e.Source, client = l.peerAt(netip.AddrPortFrom(g.client, 0))
	e.Destination, server = l.peerAt(g.server.Addr)

	if g.named != 0 {
		e.Destination.Identity = g.named
	}
	source := ipcache.Entry{Identity: e.Source.Identity, PrefixIdentity: e.Source.PrefixIdentity}.OfClient(g.client, g.origin)
	e.Source.Identity, e.Source.PrefixIdentity = source.Identity, source.PrefixIdentity

	if g.presumed {
		e.Flags = flow.Presumed
	}
	return e, client, server
}

func (l *ConnectionLister) peerAt(a netip.AddrPort) (monitor.Peer, *endpoint.Row) {
	entry := l.Addresses.Lookup(a.Addr())
	peer := monitor.Peer{Addr: a.Addr(), Port: a.Port(), Identity: entry.Identity, PrefixIdentity: entry.PrefixIdentity}
	if local := l.Endpoints.ByAddr(a.Addr()); local != nil {
		row := local.Row()
		peer.Identity, peer.PrefixIdentity = row.Identity, l.Addresses.PrefixIdentity(a.Addr())
		return peer, row
	}
	return peer, nil
}
