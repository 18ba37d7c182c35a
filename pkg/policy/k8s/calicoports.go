package k8s

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/weirnet/weir/pkg/policy/calico"
	"github.com/weirnet/weir/pkg/policy/types"
	wtypes "github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/pkg/workload"
)

const lastPort = 65535

// usualAPIServerPorts stand in for the EndpointSlice of default/kubernetes, which no repository has.
var usualAPIServerPorts = []types.Port{{Proto: wtypes.ProtoTCP, Port: 443}, {Proto: wtypes.ProtoTCP, Port: 6443}}

// rulePorts returns the protocol of a rule with its destination ports; nil: everything.
func (c calicoTranslator) rulePorts(r *calico.Rule, path string) []types.Port {
	proto := c.protocolOf(r.Protocol, path+".protocol")
	if r.ICMP != nil && !proto.IsICMP() {
		c.fail(path+".icmp", "needs the protocol ICMP or ICMPv6; give one, or remove the field")
	}

	ports := c.portList(r.Destination.Ports, proto, path+".destination.ports")
	excluded := c.portList(r.Destination.NotPorts, proto, path+".destination.notPorts")
	switch {
	case r.ICMP != nil && r.ICMP.Type != nil:
		return []types.Port{{Proto: proto, Port: uint16(*r.ICMP.Type), ICMPType: true}}
	case len(excluded) > 0 && slices.ContainsFunc(slices.Concat(ports, excluded), func(p types.Port) bool { return p.Name != "" }):
		c.unsupported(path+".destination.notPorts", "the rule also has named ports")
	case len(excluded) > 0 && ports == nil:
		return withoutPorts([]types.Port{{Proto: proto, Port: 1, End: lastPort}}, excluded)
	case len(excluded) > 0:
		return withoutPorts(ports, excluded)
	case ports == nil && proto != wtypes.ProtoAny:
		return []types.Port{{Proto: proto}}
	}
	return ports
}

func (c calicoTranslator) protocolOf(v *intstr.IntOrString, path string) wtypes.Proto {
	const udpLite = 136
	if v == nil {
		return wtypes.ProtoAny
	}
	if strings.EqualFold(v.StrVal, "UDPLite") {
		return udpLite
	}

	proto, err := wtypes.ParseProto(v.String())
	if err != nil || proto == wtypes.ProtoAny {
		c.fail(path, "%q is not known; give TCP, UDP, SCTP, ICMP, ICMPv6, UDPLite or a number from 1 to 255", clip(v.String()))
		return wtypes.ProtoTCP
	}
	return proto
}

// portList reads numbers, ranges such as 80:90, and names. Without a protocol, a name stands for a port of any.
func (c calicoTranslator) portList(list []intstr.IntOrString, proto wtypes.Proto, path string) (out []types.Port) {
	for i, v := range list {
		at, text := element(path, i), v.String()
		isName := strings.Trim(text, "0123456789:-") != ""
		switch {
		case isName && proto == wtypes.ProtoAny:
			name := c.portName(text, at)
			for _, p := range []wtypes.Proto{wtypes.ProtoTCP, wtypes.ProtoUDP, wtypes.ProtoSCTP} {
				out = append(out, types.Port{Proto: p, Name: name})
			}
		case !proto.HasPorts():
			c.fail(at, "needs the protocol TCP, UDP or SCTP; give one in the rule")
		case isName:
			out = append(out, types.Port{Proto: proto, Name: c.portName(text, at)})
		default:
			out = append(out, c.numberedPorts(text, proto, at))
		}
	}
	return out
}

func (c calicoTranslator) numberedPorts(text string, proto wtypes.Proto, path string) types.Port {
	from, to, isRange := strings.Cut(text, ":")
	if !isRange {
		to = from
	}

	first, firstErr := strconv.ParseUint(from, 10, 16)
	last, lastErr := strconv.ParseUint(to, 10, 16)
	if firstErr != nil || lastErr != nil || last == 0 || last < first {
		c.fail(path, "%q is not a port; give a number from 1 to 65535, a range such as 8080:8090, or a name", clip(text))
	}
	return span(proto, max(1, int(first)), int(last))
}

func span(proto wtypes.Proto, first, last int) types.Port {
	if first == last {
		last = 0
	}
	return types.Port{Proto: proto, Port: uint16(first), End: uint16(last)}
}

// withoutPorts returns the ranges that remain. The result is never nil.
func withoutPorts(ports, excluded []types.Port) []types.Port {
	slices.SortFunc(excluded, func(a, b types.Port) int { return cmp.Compare(a.Port, b.Port) })

	out := []types.Port{}
	for _, p := range ports {
		next, last := int(p.Port), int(max(p.Port, p.End))
		for _, x := range excluded {
			if before := min(int(x.Port)-1, last); next <= before {
				out = append(out, span(p.Proto, next, before))
			}
			next = max(next, int(max(x.Port, x.End))+1)
		}
		if next <= last {
			out = append(out, span(p.Proto, next, last))
		}
	}
	return out
}

// backendPorts returns the target ports of a Service. The result is never nil.
func backendPorts(s *workload.Service) []types.Port {
	out := []types.Port{}
	if len(s.Selector) > 0 {
		for _, p := range s.Ports {
			out = append(out, types.Port{Proto: p.Proto, Port: p.Target.Number, Name: p.Target.Name})
		}
		return out
	}

	for _, slice := range s.Slices {
		for _, p := range slice.Ports {
			out = append(out, types.Port{Proto: p.Proto, Port: p.Port})
		}
	}
	return out
}

// onServicePorts keeps those ports of a Service that have the rule's protocol. own are the rule's ports.
func (c calicoTranslator) onServicePorts(r *calico.Rule, own, served []types.Port, path string) []types.Port {
	if len(r.Destination.Ports)+len(r.Destination.NotPorts) > 0 {
		c.fail(path+".services", "cannot be combined with ports, because the Service has its own; remove them")
	}
	return slices.DeleteFunc(slices.Clone(served), func(p types.Port) bool { return len(own) > 0 && p.Proto != own[0].Proto })
}
