package traffic

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/weirnet/weir/api/hubble/flow"
	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/flow/drop"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/types"
)

// convert returns those parts of a flow of Hubble that policies can see.
func convert(f *flowpb.Flow) gen.Event {
	e := gen.Event{
		Time:        f.Time.AsTime(),
		Type:        gen.EventVerdict,
		Verdict:     gen.VerdictAllow,
		Outcome:     strings.ToLower(f.Verdict.String()),
		Direction:   gen.DirectionEgress,
		Source:      peer(f.Source, f.IP.GetSource(), f.SourceNames),
		Destination: peer(f.Destination, f.IP.GetDestination(), f.DestinationNames),
	}

	arrives := f.TraceObservationPoint == flowpb.TraceObservationPoint_TO_ENDPOINT || f.Source.GetNamespace() == ""
	if f.TrafficDirection == flowpb.TrafficDirection_INGRESS || (f.TrafficDirection != flowpb.TrafficDirection_EGRESS && arrives) {
		e.Direction = gen.DirectionIngress
	}

	switch f.Verdict {
	case flowpb.Verdict_DROPPED:
		e.Type = gen.EventDrop
		e.Verdict, e.Reason = gen.VerdictDeny, reason(f)
	case flowpb.Verdict_AUDIT:
		e.Type = gen.EventAudit
		e.Verdict, e.Reason = gen.VerdictDeny, drop.Policy.String()
	}

	setPorts(&e, f.L4)
	e.L7 = request(f)
	if e.L7.Protocol != "" {
		e.Type = gen.EventL7
	}
	return e
}

func reason(f *flowpb.Flow) string {
	number := cmp.Or(uint32(f.DropReasonDesc), f.DropReason)
	switch {
	case number != 0:
	case f.EventType.GetType() == typeDrop:
		number = uint32(f.EventType.SubType)
	case f.EventType.GetType() == typeVerdict || f.L7 != nil:
		number = uint32(drop.Policy)
	}
	if r := drop.Reason(number); r.IsPolicy() {
		return r.String()
	}
	return fmt.Sprint("Hubble's reason ", number) // not all numbers mean the same in Weir
}

func setPorts(e *gen.Event, l4 *flowpb.Layer4) {
	ports := func(p types.Proto, from, to uint32) {
		e.Proto = p.String()
		if max(from, to) <= math.MaxUint16 { // else the ports count as missing
			e.Source.Port, e.Destination.Port = uint16(from), uint16(to)
		}
	}

	switch p := l4.GetProtocol().(type) {
	case *flowpb.Layer4_TCP:
		ports(types.ProtoTCP, p.TCP.SourcePort, p.TCP.DestinationPort)
	case *flowpb.Layer4_UDP:
		ports(types.ProtoUDP, p.UDP.SourcePort, p.UDP.DestinationPort)
	case *flowpb.Layer4_SCTP:
		ports(types.ProtoSCTP, p.SCTP.SourcePort, p.SCTP.DestinationPort)
	case *flowpb.Layer4_ICMPv4:
		e.Proto, e.IcmpType = types.ProtoICMP.String(), uint8(p.ICMPv4.Type)
	case *flowpb.Layer4_ICMPv6:
		e.Proto, e.IcmpType = types.ProtoICMPv6.String(), uint8(p.ICMPv6.Type)
	}
}

func peer(end *flowpb.Endpoint, addr string, names []string) gen.EventPeer {
	p := gen.EventPeer{IP: addr, Identity: end.GetIdentity(), Labels: end.GetLabels(), Names: names}
	if end.GetPodName() != "" {
		p.Pod = end.Namespace + "/" + end.PodName
	}
	if w := end.GetWorkloads(); len(w) > 0 {
		p.Workload = w[0].Kind + "/" + w[0].Name
	}

	has := func(prefix string) bool {
		return slices.ContainsFunc(p.Labels, func(l string) bool { return strings.HasPrefix(l, prefix) })
	}
	if end.GetNamespace() == "" || !has("k8s:") || has("reserved:") {
		return p
	}

	// Selectors rely on these labels, which older or shortened records lack.
	for _, l := range [][2]string{
		{labels.KeyPodNamespace, end.Namespace},
		{"io.cilium.k8s.namespace.labels." + labels.NamespaceName, end.Namespace},
		{labels.KeyCluster, cmp.Or(end.ClusterName, "default")},
	} {
		if key := "k8s:" + l[0] + "="; !has(key) {
			p.Labels = append(p.Labels, key+l[1])
		}
	}
	return p
}

func request(f *flowpb.Flow) (r gen.FlowRequest) {
	if d := f.L7.GetDns(); d != nil {
		return gen.FlowRequest{Protocol: "DNS", Query: strings.TrimSuffix(d.Query, "."), Addresses: d.Ips}
	}

	if h := f.L7.GetHttp(); h != nil {
		target := h.Url // not parsed, because rules see the path as it was sent
		if _, rest, ok := strings.Cut(target, "://"); ok && target[0] != '/' {
			target = rest
		}
		host, _, _ := strings.Cut(target, "/")
		return gen.FlowRequest{Protocol: cmp.Or(h.Protocol, "HTTP"), Method: h.Method, Host: host, Path: target[len(host):]}
	}

	// The Observer API has no record for a ClientHello, so Weir writes it into the summary.
	if hello, ok := strings.CutPrefix(f.Summary, "TLS "); ok && f.L7 != nil {
		hello, _, _ = strings.Cut(hello, ": ")
		r.Protocol = "TLS"
		r.ServerName, r.Ech = strings.CutSuffix(strings.TrimPrefix(hello, "(no name)"), " (ECH)")
	}
	return r
}
