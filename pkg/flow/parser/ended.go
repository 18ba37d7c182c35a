package parser

import (
	"cmp"
	"net/netip"
	"time"

	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/flow/monitor"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/maps/ctmap"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/pkg/workload"
)

// ReportsEnd reports whether a conntrack entry gets a flow: not if its local ends are all quiet.
// Of the two connections of a proxied flow, only that of the client does.
func (p *Parser) ReportsEnd(c ctmap.Flow) bool {
	loud := func(id uint16) bool { return id != 0 && p.quiet[id/64].Load()>>(id%64)&1 == 0 }
	return c.Leg != ctmap.Server && !c.Exempt && (loud(c.InitiatorID) || loud(c.ResponderID))
}

// Ended returns the flow for a deleted conntrack entry. clock is bpf.FlowTime at now.
func (p *Parser) Ended(c ctmap.Flow, now time.Time, clock time.Duration) flow.Flow {
	wall := func(seconds uint32) time.Time { return now.Add(time.Duration(seconds)*time.Second - clock) }
	how, last := c.Ending(uint32(clock.Seconds()), cmp.Or(p.UDPIdle, ctmap.DefaultUDPIdle))
	closed := &flow.Closed{
		How: how, Ended: wall(last), Packets: c.Packets, Bytes: c.Bytes,
		Egress: p.rules.get(policytypes.RuleID(c.EgressRule)).Rule, Ingress: p.rules.get(policytypes.RuleID(c.IngressRule)).Rule,
	}
	if c.Opened != 0 {
		closed.Opened = wall(c.Opened)
	}
	at := cmp.Or(closed.Opened, closed.Ended)
	f := flow.Flow{
		Time: now, Type: flow.Ended, Verdict: policytypes.Allow, Protocol: types.Proto(c.Protocol), Closed: closed, Endpoint: c.ResponderID,
		Source: p.endedPeer(c.Initiator, c.InitiatorID, at), Destination: p.endedPeer(c.Responder, c.ResponderID, at),
	}
	if c.InitiatorID != 0 {
		f.Direction, f.Endpoint = policytypes.Egress, c.InitiatorID
	}
	if !f.Protocol.HasPorts() {
		f.Source.Port, f.Destination.Port = 0, 0
	}
	if c.Named != 0 {
		f.Destination.End = p.ends.ofIdentity(identity.NumericIdentity(c.Named))
	}
	if c.Service || c.InitiatorID != 0 && c.ResponderID == 0 && p.presumeBackend(&f, at) {
		p.services.name(&f)
	}
	p.names.name(&f, at)
	p.nameStandIn(&f)
	p.notePath(&f)
	return f
}

// presumeBackend replaces a frontend that kube-proxy has translated. It reports whether the destination was one.
func (p *Parser) presumeBackend(f *flow.Flow, opened time.Time) bool {
	index, ok := p.cluster.(backendIndex)
	if !ok {
		return false
	}
	backends, ok := index.BackendsOf(workload.Frontend{Addr: netip.AddrPortFrom(f.Destination.Addr, f.Destination.Port), Proto: f.Protocol})
	if len(backends) > 0 {
		backend := backends[int(f.Source.Port)%len(backends)]
		f.Destination = p.endedPeer(backend, p.ends.endpointAt(backend.Addr()), opened)
		f.Flags |= flow.Presumed
	}
	if len(backends) > 1 {
		f.Flags |= flow.Several
	}
	return ok
}

// endedPeer names an end by its address, because an entry holds no identity. endpoint is 0 for
// an end that is not on this node.
func (p *Parser) endedPeer(a netip.AddrPort, endpoint uint16, opened time.Time) flow.Peer {
	out := flow.Peer{Addr: a.Addr(), Port: a.Port()}
	if endpoint != 0 {
		out.End = p.ends.ofEndpoint(out.Addr, endpoint, opened.Add(1100*time.Millisecond)) // an entry has whole seconds of a coarse clock
	} else if out.End = p.remotes.left(out.Addr, opened); out.End == nil {
		id, pod := p.cluster.At(out.Addr)
		if out.End = p.ends.ofIdentity(id); pod != nil {
			out.End = &flow.End{Identity: id, Labels: out.Labels, Pod: pod.Key(), Workload: pod.Workload}
		}
	}
	if out.End == nil {
		out.End = &flow.End{Endpoint: endpoint}
	}
	p.nameOwnPrefix(&out)
	return out
}

// Ongoing is Flow for a connection that was opened earlier; zero: before the agent started.
// It returns false if a pod of another node has left one of the addresses since.
func (p *Parser) Ongoing(e monitor.Event, opened time.Time) (flow.Flow, bool) {
	f := p.Flow(e)
	p.names.name(&f, opened)
	return f, p.remotes.left(e.Source.Addr, opened) == nil && p.remotes.left(e.Destination.Addr, opened) == nil
}
