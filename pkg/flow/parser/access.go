package parser

import (
	"net/netip"
	"time"

	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/flow/drop"
	"github.com/weirnet/weir/pkg/flow/monitor"
	"github.com/weirnet/weir/pkg/identity"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/proxy/wire"
	"github.com/weirnet/weir/pkg/types"
)

// Access returns the flow for a record of the proxy, and remembers the names in a DNS answer.
func (p *Parser) Access(a wire.Access) flow.Flow {
	e := monitor.Event{
		Time: a.Time, Type: flow.Request, Direction: policytypes.Egress, Endpoint: a.Endpoint, Protocol: types.ProtoTCP, Rule: a.Rule,
		Source:      monitor.Peer{Addr: a.Source.Addr(), Port: a.Source.Port(), Identity: identity.NumericIdentity(a.SourceIdentity)},
		Destination: monitor.Peer{Addr: a.Destination.Addr(), Port: a.Destination.Port(), Identity: identity.NumericIdentity(a.DestinationIdentity)},
	}
	if a.Ingress {
		e.Direction = policytypes.Ingress
	}
	if a.UDP {
		e.Protocol = types.ProtoUDP
	}
	switch a.Verdict {
	case wire.Forwarded:
		e.Verdict = policytypes.Allow
	case wire.Denied, wire.Audit:
		e.Reason = drop.Policy
	default:
		e.Reason = drop.InvalidPacket
	}
	f := p.Flow(e)
	f.L7 = &flow.L7{Latency: a.Latency, Audit: a.Verdict == wire.Audit, Reason: a.Reason}
	if d := a.DNS; d != nil {
		f.L7.DNS = &flow.DNS{Query: d.Name, Type: d.Type, RCode: d.RCode, Addrs: d.Addrs, TTL: d.TTL}
		p.names.learn(f.Source.End, f.L7.DNS, a.Time)
	} else if h := a.HTTP; h != nil {
		f.L7.HTTP = &flow.HTTP{Method: h.Method, Host: h.Host, Path: h.Path, Protocol: h.Protocol, Status: h.Status}
	} else if t := a.TLS; t != nil {
		f.L7.TLS = &flow.TLS{ServerName: t.ServerName, ECH: t.ECH}
	}
	return f
}

// Answer remembers the names in a DNS answer that went straight to a pod. The kernel passes it on only if the pod has
// asked that server. Such answers use no share of drops or verdicts, and those that are left out do not count as lost.
func (p *Parser) Answer(endpoint uint16, client netip.Addr, at time.Time, message []byte) {
	if pod, answer := p.ends.ofEndpoint(client, endpoint, time.Now()), ParseDNSAnswer(message); pod != nil && answer != nil {
		p.names.learn(pod, answer, at)
	}
}
