package flow

import (
	"cmp"

	"github.com/weirnet/weir/api/v1"
	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/flow/drop"
)

// ToPacket returns the fields of a flow that GET /monitor has.
func ToPacket(f *Flow) gen.Event {
	out := gen.Event{Time: f.Time, Type: gen.EventType(f.Type.String()), Lost: f.Lost, Endpoint: f.Endpoint}
	if !f.HasPeers() {
		return out
	}
	out.Verdict, out.Direction = gen.Verdict(f.Verdict.String()), gen.Direction(f.Direction.String())
	out.Proto, out.IcmpType, out.IcmpCode, out.TCPFlags = f.Protocol.String(), f.ICMPType, f.ICMPCode, f.TCPFlags.String()
	out.Length, out.Source, out.Destination = f.Length, peer(f.Source), peer(f.Destination)
	out.Rule = toRule(Rule{ID: f.Rule, Ref: f.Ref})
	out.Reply, out.Proxied, out.Upstream, out.Midstream = f.Flags.Has(Reply), f.Flags.Has(Proxied), f.Flags.Has(Upstream), f.Flags.Has(Midstream)
	out.Version, out.Presumed, out.NeedsLookup = f.Version, f.Flags.Has(Presumed), f.Flags.Has(NeedsLookup)
	if out.Proxied {
		out.Outcome = f.Outcome()
	}
	if f.Reason != drop.Forwarded {
		out.Reason = f.Reason.String()
	}
	return out
}

// ToEvent returns all fields of a flow. The result shares lists with the flow.
func ToEvent(f *Flow) gen.Event {
	out := ToPacket(f)
	if f.Origin != nil {
		out.UUID, out.Node = f.UUID(), f.Origin.String()
	}
	if f.HasPeers() {
		out.Outcome, out.Source, out.Destination = f.Outcome(), named(out.Source, f.Source.End), named(out.Destination, f.Destination.End)
		out.Encryption, out.ViaService, out.Source.Forwarded = f.Encryption.String(), f.ViaService, f.Source.Forwarded
	}
	if f.Gateway != nil {
		out.Gateway = gen.EgressPath(*f.Gateway)
	}
	switch c, a := f.Closed, f.Agent; {
	case f.Type == Lost:
		out.LostAt = f.Loss.String()
	case f.L7 != nil:
		out.L7 = request(f.L7)
	case c != nil:
		out.Closed = gen.FlowEnd{How: c.How, Opened: c.Opened, Ended: c.Ended, Packets: c.Packets, Bytes: c.Bytes, Egress: toRule(c.Egress), Ingress: toRule(c.Ingress)}
	case a != nil:
		out.Agent = gen.AgentChange{Kind: string(a.Kind), Error: a.Error, Policy: v1.RefModel(a.Policy), Revision: a.Revision}
		if a.Endpoint != nil {
			out.Agent.Endpoint = named(peer(Peer{End: a.Endpoint}), a.Endpoint)
		}
	}
	return out
}

func toRule(r Rule) gen.Rule {
	if r.Ref == nil {
		return gen.Rule{}
	}
	return v1.RuleModel(r.ID, *r.Ref)
}

func peer(p Peer) gen.EventPeer {
	out := gen.EventPeer{Port: p.Port, Identity: uint32(p.Identity), PrefixIdentity: uint32(p.PrefixIdentity), Labels: p.Labels.Strings(), Pod: p.Pod}
	out.AnswerExpired = p.AnswerExpired
	if p.Addr.IsValid() {
		out.IP = p.Addr.String()
	}
	return out
}

func named(p gen.EventPeer, e *End) gen.EventPeer {
	p.Endpoint, p.Workload, p.Service, p.Names = e.Endpoint, e.Workload, e.Service, e.Names
	return p
}

func request(r *L7) gen.FlowRequest {
	out := gen.FlowRequest{LatencyNs: r.Latency.Nanoseconds(), Reason: r.Reason}
	if t := r.TLS; t != nil {
		out.Protocol, out.ServerName, out.Ech = "TLS", t.ServerName, t.ECH
	}
	if h := r.HTTP; h != nil {
		out.Protocol, out.Method, out.Host, out.Path, out.Status = cmp.Or(h.Protocol, "HTTP"), h.Method, h.Host, h.Path, h.Status
	}
	if d := r.DNS; d != nil {
		out.Protocol, out.Query, out.QueryType, out.Rcode, out.TTL = "DNS", d.Query, d.Type, d.RCode, d.TTL
		for _, a := range d.Addrs {
			out.Addresses = append(out.Addresses, a.String())
		}
	}
	return out
}
