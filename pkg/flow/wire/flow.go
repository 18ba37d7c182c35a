package wire

import (
	"cmp"
	"fmt"
	"net/netip"
	"strconv"
	"strings"
	"unicode"

	"google.golang.org/protobuf/types/known/timestamppb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/weirnet/weir/api/hubble/flow"
	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/flow/drop"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/mesh"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/types"
)

// policyVerdict is the event type of verdicts and audits. The others are numbered like flow.Type.
const policyVerdict = 5

// Printable replaces control characters and invalid UTF-8.
func Printable(s string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return unicode.ReplacementChar
		}
		return r
	}, s)
}

func printable(texts []string) (out []string) {
	for _, s := range texts {
		out = append(out, Printable(s))
	}
	return out
}

// message converts a flow that has peers.
func message(f *flow.Flow) *flowpb.Flow {
	m := &flowpb.Flow{
		Time: timestamppb.New(f.Time), Uuid: f.UUID(), NodeName: f.Origin.String(), Type: flowpb.FlowType_L3_L4,
		Verdict:   flowpb.Verdict(flowpb.Verdict_value[strings.ToUpper(f.Outcome())]),
		EventType: &flowpb.CiliumEventType{Type: int32(f.Type), SubType: int32(f.Reason)},
		IP:        addresses(f), L4: layer4(f), Summary: Printable(summary(f) + result(f) + expiry(f)),
		Source: end(f.Source.End), SourceNames: printable(f.Source.Names), SourceService: service(f.Source.End),
		Destination: end(f.Destination.End), DestinationNames: printable(f.Destination.Names), DestinationService: service(f.Destination.End),
		TrafficDirection: flowpb.TrafficDirection_INGRESS, PolicyMatchType: uint32(f.Match),
	}
	if f.Direction == policytypes.Egress {
		m.TrafficDirection = flowpb.TrafficDirection_EGRESS
	}
	if reply := f.Flags.Has(flow.Reply); reply || f.OfConnection() {
		m.IsReply = wrapperspb.Bool(reply)
	}
	if m.Verdict == flowpb.Verdict_DROPPED {
		m.DropReason = uint32(cmp.Or(f.Reason, drop.Policy))
		m.DropReasonDesc = flowpb.DropReason(m.DropReason)
	}
	switch {
	case f.Closed != nil:
		m.TraceObservationPoint = flowpb.TraceObservationPoint_TO_ENDPOINT
		m.PolicyLog = append(ruleLog(f.Closed.Egress.Ref), ruleLog(f.Closed.Ingress.Ref)...)
		return m
	case f.L7 != nil:
		m.Type, m.L7 = flowpb.FlowType_L7, layer7(f.L7)
	case f.Type != flow.Drop:
		m.EventType.Type = policyVerdict
	}
	m.PolicyLog = ruleLog(f.Ref)
	allowedBy, deniedBy := &m.IngressAllowedBy, &m.IngressDeniedBy
	if f.Direction == policytypes.Egress {
		allowedBy, deniedBy = &m.EgressAllowedBy, &m.EgressDeniedBy
	}
	if m.Verdict == flowpb.Verdict_DROPPED || m.Verdict == flowpb.Verdict_AUDIT {
		*deniedBy = policies(f.Ref)
	} else {
		*allowedBy = policies(f.Ref)
	}
	return m
}

func addresses(f *flow.Flow) *flowpb.IP {
	if !f.Source.Addr.IsValid() {
		return &flowpb.IP{}
	}
	ip := &flowpb.IP{Source: f.Source.Addr.String(), Destination: f.Destination.Addr.String(), IpVersion: flowpb.IPVersion_IPv6, Encrypted: f.Encryption == types.PathEncrypted}
	if f.Source.Addr.Is4() {
		ip.IpVersion = flowpb.IPVersion_IPv4
	}
	if g := f.Gateway; g != nil && g.Problem == "" {
		if source, err := netip.ParseAddr(g.Source); err == nil { // otherwise only the gateway knows it
			ip.SourceXlated = source.String()
		}
	}
	return ip
}

func layer4(f *flow.Flow) *flowpb.Layer4 {
	from, to := uint32(f.Source.Port), uint32(f.Destination.Port)
	kind, code := uint32(f.ICMPType), uint32(f.ICMPCode)
	l := &flowpb.Layer4{}
	switch f.Protocol {
	case types.ProtoTCP:
		tcp := &flowpb.TCP{SourcePort: from, DestinationPort: to}
		if bit := func(n int) bool { return f.TCPFlags&(1<<n) != 0 }; f.TCPFlags != 0 {
			tcp.Flags = &flowpb.TCPFlags{FIN: bit(0), SYN: bit(1), RST: bit(2), PSH: bit(3), ACK: bit(4), URG: bit(5), ECE: bit(6), CWR: bit(7)}
		}
		l.Protocol = &flowpb.Layer4_TCP{TCP: tcp}
	case types.ProtoUDP:
		l.Protocol = &flowpb.Layer4_UDP{UDP: &flowpb.UDP{SourcePort: from, DestinationPort: to}}
	case types.ProtoSCTP:
		l.Protocol = &flowpb.Layer4_SCTP{SCTP: &flowpb.SCTP{SourcePort: from, DestinationPort: to}}
	case types.ProtoICMP:
		l.Protocol = &flowpb.Layer4_ICMPv4{ICMPv4: &flowpb.ICMPv4{Type: kind, Code: code}}
	case types.ProtoICMPv6:
		l.Protocol = &flowpb.Layer4_ICMPv6{ICMPv6: &flowpb.ICMPv6{Type: kind, Code: code}}
	default:
		return nil
	}
	return l
}

func layer7(r *flow.L7) *flowpb.Layer7 {
	l := &flowpb.Layer7{Type: flowpb.L7FlowType_REQUEST, LatencyNs: uint64(r.Latency)}
	if h := r.HTTP; h != nil {
		l.Record = &flowpb.Layer7_Http{Http: &flowpb.HTTP{Code: uint32(h.Status), Method: Printable(h.Method), Url: Printable(h.URL()), Protocol: Printable(h.Protocol)}}
	}
	if d := r.DNS; d != nil {
		dns := &flowpb.DNS{Query: Printable(d.Query) + ".", Qtypes: []string{d.Type}, Rcode: uint32(d.RCode), Ttl: d.TTL, ObservationSource: "proxy"}
		for _, a := range d.Addrs {
			dns.Ips = append(dns.Ips, a.String())
		}
		l.Record = &flowpb.Layer7_Dns{Dns: dns}
	}
	return l
}

func end(e *flow.End) *flowpb.Endpoint {
	m := &flowpb.Endpoint{ID: uint32(e.Endpoint), Identity: uint32(e.Identity), Namespace: Printable(e.Namespace()), Labels: printable(e.Labels.Strings())}
	_, m.PodName, _ = strings.Cut(Printable(mesh.LocalName(e.Pod)), "/")
	m.ClusterName, _ = e.Labels.Get(labels.SourceK8s, labels.KeyCluster)
	if kind, name, ok := strings.Cut(Printable(e.Workload), "/"); ok {
		m.Workloads = []*flowpb.Workload{{Kind: kind, Name: name}}
	}
	return m
}

// service returns nil for a pod of another namespace, because the stock client would print
// the pod with the namespace of the Service.
func service(e *flow.End) *flowpb.Service {
	namespace, name, ok := strings.Cut(e.Service, "/")
	if !ok || namespace != e.Namespace() {
		return nil
	}
	return &flowpb.Service{Namespace: namespace, Name: name}
}

// policies returns the policy of a rule, or the policies that cause a default deny.
func policies(ref *policytypes.RuleRef) (out []*flowpb.Policy) {
	if ref == nil {
		return nil
	}
	add := func(r policytypes.Resource, rule string, line int) {
		p := &flowpb.Policy{Kind: r.Kind, Namespace: r.Namespace, Name: r.Name, Labels: []string{"weir:rule=" + rule}}
		if r.File != "" {
			p.Labels = append(p.Labels, "weir:file="+Printable(r.File), "weir:line="+strconv.Itoa(line))
		}
		out = append(out, p)
	}
	if ref.Kind == policytypes.KindPolicy {
		add(ref.Resource, fmt.Sprintf("%s[%d]", ref.Section, ref.Index), cmp.Or(ref.Line, ref.Resource.Line))
	}
	for _, r := range ref.Isolated {
		add(r, "default-deny", r.Line)
	}
	return out
}

func ruleLog(ref *policytypes.RuleRef) []string {
	switch {
	case ref == nil:
		return nil
	case ref.Log != "":
		return []string{Printable(ref.Log), Printable(ref.String())}
	}
	return []string{Printable(ref.String())}
}

// summary is the last column of the stock client.
func summary(f *flow.Flow) string {
	switch {
	case f.Closed != nil && f.Closed.How == flow.PushedOut:
		return f.Closed.How
	case f.Closed != nil:
		s := fmt.Sprintf("%s, %d packets, %.1f kB", f.Closed.How, f.Closed.Packets, float64(f.Closed.Bytes)/1000)
		if !f.Closed.Opened.IsZero() {
			s += fmt.Sprintf(", %.0f s", f.Closed.Ended.Sub(f.Closed.Opened).Seconds())
		}
		return s
	case f.L7 != nil && f.L7.HTTP != nil:
		h := f.L7.HTTP
		return strings.TrimSuffix(fmt.Sprintf("%s %s %s %d", h.Protocol, h.Method, h.URL(), h.Status), " 0")
	case f.L7 != nil && f.L7.TLS != nil:
		return strings.TrimSuffix(fmt.Sprintf("TLS %s: %s", f.L7.TLS, f.L7.Reason), ": ")
	case f.L7 != nil && f.L7.DNS != nil:
		return fmt.Sprintf("DNS Query %s. %s", f.L7.DNS.Query, f.L7.DNS.Type)
	case f.Protocol == types.ProtoTCP:
		return "TCP Flags: " + strings.ReplaceAll(f.TCPFlags.String(), ",", ", ")
	case f.Protocol.IsICMP():
		return fmt.Sprintf("%s type %d, code %d", f.Protocol, f.ICMPType, f.ICMPCode)
	case !f.Source.Addr.IsValid():
		return f.Reason.String()
	}
	return f.Protocol.String()
}

func lost(f *flow.Flow) *flowpb.LostEvent {
	m := &flowpb.LostEvent{Source: flowpb.LostEventSource_OBSERVER_EVENTS_QUEUE, NumEventsLost: f.Lost}
	switch f.Loss {
	case flow.LossKernel:
		m.Source = flowpb.LostEventSource_PERF_EVENT_RING_BUFFER
	case flow.LossReader:
		m.Source = flowpb.LostEventSource_HUBBLE_RING_BUFFER
	}
	return m
}

func expiry(f *flow.Flow) string {
	if f.Destination.AnswerExpired.IsZero() {
		return ""
	}
	return "; " + flow.ExpiryText(f.Destination.AnswerExpired)
}
