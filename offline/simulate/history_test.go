package simulate

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/oracle"
	"github.com/weirnet/weir/pkg/policy/types"
	wtypes "github.com/weirnet/weir/pkg/types"
)

// dice draws worlds, edits and probes. It is no rapid generator, because rapid would
// record each of ten million probes.
type dice struct{ *rand.Rand }

func newDice(seed int) dice { return dice{rand.New(rand.NewPCG(uint64(seed), 14))} }

func pick[T any](d dice, from ...T) T { return from[d.IntN(len(from))] }

func (d dice) oneIn(n int) bool { return d.IntN(n) == 0 }

// addr is near the pods, near an outside host, or anywhere.
func (d dice) addr(is4 bool) netip.Addr {
	b := pick(d, addrs("fd00::", "2001:db8::")...).AsSlice()
	if is4 {
		b = pick(d, addrs("10.0.0.0", "203.0.113.0")...).AsSlice()
	}
	for bit := range pick(d, 3, 5, 5, 9, 17, 8*len(b)) {
		b[len(b)-1-bit/8] ^= byte(d.IntN(2)) << (bit % 8)
	}
	a, _ := netip.AddrFromSlice(b)
	return a
}

func (d dice) prefix(is4 bool) netip.Prefix {
	a := d.addr(is4)
	return netip.PrefixFrom(a, a.BitLen()-pick(d, 0, 1, 2, 4, 8, 16, a.BitLen()-1, a.BitLen())).Masked()
}

func (d dice) selector() labels.Selector {
	return pick(d, is("app", pick(d, "a", "b", "c")), is(labels.KeyPodNamespace, pick(d, "x", "y")), labels.Selector{},
		labels.NewSelector(labels.Requirement{Source: labels.SourceK8s, Key: "app", Operator: labels.NotIn, Values: []string{"a"}}))
}

func (d dice) peer() types.Peer {
	switch d.IntN(5) {
	case 0, 1:
		return types.Peer{Labels: new(d.selector())}
	case 2:
		entity := pick(d, labels.NameWorldIPv4, labels.NameWorldIPv6, labels.NameHost, labels.NameRemoteNode, labels.NameKubeAPIServer)
		return types.Peer{Labels: new(labels.NewSelector(labels.Requirement{Source: labels.SourceReserved, Key: entity, Operator: labels.Exists}))}
	}
	block := &types.CIDRPeer{Prefix: d.prefix(d.oneIn(2)), Pods: d.oneIn(2)}
	for range d.IntN(5) {
		if p := d.prefix(block.Prefix.Addr().Is4()); p.Bits() > block.Prefix.Bits() && p.Overlaps(block.Prefix) {
			block.Except = append(block.Except, p)
		}
	}
	return types.Peer{CIDR: block}
}

func (d dice) port() types.Port {
	proto, n := pick(d, wtypes.ProtoTCP, wtypes.ProtoTCP, wtypes.ProtoUDP, wtypes.ProtoSCTP), uint16(78+d.IntN(6))
	return pick(d, types.Port{Proto: proto, Port: n}, types.Port{Proto: proto, Port: n, End: pick(d, n+1, n+3, 65535)},
		types.Port{Proto: proto}, types.Port{Proto: wtypes.ProtoTCP, Name: "web"},
		types.Port{Proto: pick(d, wtypes.ProtoICMP, wtypes.ProtoICMPv6), Port: pick[uint16](d, 0, 8), ICMPType: true})
}

func (d dice) rule() types.Rule {
	r := types.Rule{Direction: pick(d, types.Ingress, types.Egress), Verdict: pick(d, types.Allow, types.Allow, types.Deny)}
	if d.oneIn(4) {
		r.Tier, r.Priority, r.Verdict = pick(d, types.TierAdmin, types.TierBaseline), uint16(d.IntN(2)), pick(d, types.Allow, types.Deny, types.Pass)
	}
	for range pick(d, 0, 1, 1, 1, 2, 3) {
		r.Peers = append(r.Peers, d.peer())
	}
	for range d.IntN(3) {
		r.Ports = append(r.Ports, d.port())
	}
	return r
}

func numbered(p *types.Policy) *types.Policy {
	for i := range p.Rules {
		p.Rules[i].Ref = types.RuleRef{Resource: p.Resource, Section: "rules", Index: i}
	}
	return p
}

func (d dice) policy() *types.Policy {
	p := &types.Policy{Resource: types.Resource{Kind: "P", Name: fmt.Sprint(d.Uint64())}, Subject: d.selector(), IsolatesIngress: d.oneIn(2), IsolatesEgress: d.oneIn(3)}
	for range 1 + d.IntN(3) {
		p.Rules = append(p.Rules, d.rule())
	}
	return numbered(p)
}

func (d dice) namedPorts() types.NamedPorts {
	return pick(d, nil, types.NamedPorts{{Name: "web", Proto: wtypes.ProtoTCP}: pick[uint16](d, 80, 80, 81)})
}

func (d dice) world() World {
	w := World{Mode: pick(d, types.ModeDefault, types.ModeDefault, types.ModeDefault, types.ModeAlways), Hosts: []Host{
		{Name: "n1", Node: "n1", Addrs: addrs("10.0.0.17", "fd00::11"), Labels: labels.NewLabelArray(labels.Reserved(labels.NameHost))},
		{Name: "n2", Node: "n2", Addrs: addrs("10.0.0.18", "203.0.113.2"), Labels: labels.NewLabelArray(labels.Reserved(labels.NameRemoteNode))},
		{Name: "customer", Addrs: addrs("203.0.113.5", "2001:db8::5")},
	}}
	if server := &w.Hosts[d.IntN(3)]; server.Node == "" {
		w.Hosts = append(w.Hosts, Host{Name: "server", Addrs: addrs("203.0.113.6"), Labels: identity.OutsideAPIServerLabels(addrs("203.0.113.6")[0])})
	} else {
		w.APIServers = map[netip.Addr]string{server.Addrs[0]: server.Node, server.Addrs[1]: server.Node}
		server.Labels = server.Labels.With(labels.Reserved(labels.NameKubeAPIServer))
	}
	for i := range 2 + d.IntN(8) {
		ns := pick(d, "x", "x", "y")
		w.Pods = append(w.Pods, Pod{Name: fmt.Sprint(ns, "/", i), Labels: podLabels(ns, pick(d, "a", "b", "c")), NamedPorts: d.namedPorts(),
			Addrs: addrs(fmt.Sprint("10.0.0.", i), fmt.Sprint("fd00::", i))[:pick(d, 1, 2, 2, 2, 2)], Node: pick(d, "", "", "", "", "n1", "n2", "n3")})
	}
	for range 1 + d.IntN(5) {
		w.Policies = append(w.Policies, d.policy())
	}
	return w
}

// edit returns a copy with one small change, which often changes no verdict.
func (d dice) edit(w World) World {
	w.Pods, w.Policies = slices.Clone(w.Pods), slices.Clone(w.Policies)
	pod, at := &w.Pods[d.IntN(len(w.Pods))], d.IntN(len(w.Policies))
	p := new(*w.Policies[at])
	w.Policies[at], p.Rules = p, slices.Clone(p.Rules)
	r := &p.Rules[d.IntN(len(p.Rules))]
	pick(d,
		func() { pod.Labels = podLabels(pod.Name[:1], pick(d, "a", "b", "c")) },
		func() { pod.NamedPorts = d.namedPorts() },
		func() { pod.Node = pick(d, "n1", "n2", "n3") },
		func() { w.Policies = append(w.Policies, d.policy()) },
		func() { w.Policies = w.Policies[min(1, len(w.Policies)-1):] },
		func() { p.Subject = d.selector() },
		func() { p.IsolatesIngress, p.IsolatesEgress = d.oneIn(2), d.oneIn(2) },
		func() { p.Resource.Name = fmt.Sprint(d.Uint64()); slices.Reverse(p.Rules) },
		func() { p.Rules = append(p.Rules, d.rule()) },
		func() { *r = d.rule() },
		func() { r.Verdict = pick(d, types.Allow, types.Deny) },
		func() { r.Peers = append(slices.Clip(r.Peers), d.peer()) },
		func() { r.Peers = append(slices.Clone(r.Peers[min(1, len(r.Peers)):]), d.peer()) },
		func() { r.Peers = r.Peers[:len(r.Peers)/2] },
		func() { r.Ports = append(slices.Clip(r.Ports), d.port()) },
		func() { r.Ports = r.Ports[:len(r.Ports)/2] },
	)()
	numbered(p)
	return w
}

// probe is a connection between a pod and another address.
type probe struct {
	oracle.Connection
	pod int
}

func (d dice) probe(w World) probe {
	p := probe{pod: d.IntN(len(w.Pods))}
	p.Src = pick(d, w.Pods[p.pod].Addrs...)
	for p.Dst = p.Src; p.Dst == p.Src || p.Dst.Is4() != p.Src.Is4(); {
		if p.Dst = pick(d, pick(d, pick(d, w.Pods...).Addrs, pick(d, w.Hosts...).Addrs)...); d.oneIn(3) {
			p.Dst = d.addr(p.Src.Is4())
		}
	}
	if d.oneIn(2) {
		p.Src, p.Dst = p.Dst, p.Src
	}
	const gre = 47
	p.Proto = pick(d, wtypes.ProtoTCP, wtypes.ProtoTCP, wtypes.ProtoTCP, wtypes.ProtoUDP, wtypes.ProtoSCTP, wtypes.ProtoICMP, gre)
	if p.Port = uint16(77 + d.IntN(11)); d.oneIn(4) {
		p.Port = pick(d, 0, 1, 65535, uint16(d.Uint32()))
	}
	if p.Proto == wtypes.ProtoICMP {
		if p.Port = pick[uint16](d, 0, 8, 13); p.Src.Is6() {
			p.Proto = wtypes.ProtoICMPv6
		}
	}
	return p
}

// oracleOf judges probes on the node of their pod.
func oracleOf(w World) func(probe) oracle.Verdict {
	o := &oracle.World{Nodes: []oracle.Node{{Addrs: w.Hosts[0].Addrs}, {Addrs: w.Hosts[1].Addrs}}}
	for _, h := range w.Hosts {
		if isAPIServer(h.Labels) {
			o.APIServers = append(o.APIServers, h.Addrs...)
		}
	}
	for _, p := range w.Pods {
		o.Pods = append(o.Pods, oracle.Pod{Name: p.Name, Labels: p.Labels, Addrs: p.Addrs, NamedPorts: p.NamedPorts})
	}
	return func(p probe) oracle.Verdict {
		node := w.Pods[p.pod].Node
		o.Nodes[0].Local, o.Nodes[1].Local = node == "" || node == "n1", node == "n2"
		return oracle.Judge(o, w.Policies, w.Mode, p.Connection)
	}
}
