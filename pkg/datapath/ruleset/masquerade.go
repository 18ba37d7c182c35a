package ruleset

import (
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/datapath/nft"
)

// masquerade adds the translation. It runs after that of other programs (srcnat is 100),
// and skips packets that kube-proxy (0x4000) or portmap (0x2000) has marked for its own.
func (b *builder) masquerade(r Rules, called map[nft.Family]nft.Exprs) {
	c := b.chain("outside", nftables.ChainTypeNAT, nftables.ChainHookPostrouting, 101)
	pools := b.prefixSets("pools", r.Pools)
	inside := b.prefixSets("inside", r.Inside)

	b.Append(c, "", nft.Meta(expr.MetaKeyOIF).Is(hostOrder.PutUint32(loopback)...), nft.Accept)
	b.Append(c, "", masqueradeMarks().IsNot(0, 0, 0, 0), nft.Accept)
	b.acceptEgress(c, r, expr.MetaKeyOIFNAME)
	if r.Bypassed {
		b.Append(c, "", nft.Meta(expr.MetaKeyMARK).And(hostOrder.PutUint32(markMask)).Is(hostOrder.PutUint32(markBypassed)...), nft.Accept)
	}

	// Other nodes accept only one address of this node from the tunnel, but a process may bind another.
	for _, a := range r.Tunnel.Local {
		f := nft.FamilyOf(a)
		ownToTunnel := slices.Concat(nft.Meta(expr.MetaKeyIIF).Is(0, 0, 0, 0), nft.Meta(expr.MetaKeyOIFNAME).IsName(r.Tunnel.Device))
		b.Append(c, "", ownToTunnel, source(f).IsNot(a.AsSlice()...), source(f), pools[f].Missing(), nft.Exprs{&expr.Masq{}})
	}

	if called != nil {
		b.translateNodeCalls(r, c, pools, called)
	}
	for _, f := range nft.Families {
		b.Append(c, "", destination(f), inside[f], nft.Accept)
		b.translateByClass(c, slices.Concat(source(f), pools[f]), func(t translation) nft.Exprs { return t.toDevice(r.Persistent) })
	}

	if r.Egress.Device != "" {
		b.dropUntracked(r, pools, inside)
	}
}

// translateByClass adds the rules that give the matching flows a new source, with a port of the same class.
//
// Two pods that open a flow from one port to one server at the same moment race for that port, and
// one loses its packet. So TCP and DNS, which open many flows, get random ports. Other UDP keeps its
// port while that is free, because STUN works only if all peers see the same one.
func (b *builder) translateByClass(c *nftables.Chain, match nft.Exprs, translate func(translation) nft.Exprs) {
	const dnsPort = 53
	protocol := nft.Meta(expr.MetaKeyL4PROTO)
	add := func(kind nft.Exprs, ports nft.PortMapping, random bool) {
		b.Append(c, "", match, kind, ports.From.HasSource(), translate(translation{ports: ports.To, random: random}))
	}

	for _, ports := range []nft.PortMapping{nft.EphemeralPorts, nft.RegisteredPorts} {
		add(protocol.Is(unix.IPPROTO_TCP), ports, true)
		add(udpPort(dnsPort), ports, true)
		add(protocol.Is(unix.IPPROTO_UDP), ports, false)
	}
	add(slices.Concat(protocol, b.tcpOrUDP()), nft.ReservedPorts, false)
	b.Append(c, "", match, translate(translation{}))
}

// translation says how a flow gets its source port.
type translation struct {
	ports  nft.PortRange // zero: netfilter chooses the range
	random bool
}

// loadPorts returns the expressions that load the range, and the registers of its ends; 0: there is none.
func (t translation) loadPorts() (load nft.Exprs, first, last uint32) {
	if t.ports == (nft.PortRange{}) {
		return nil, 0, 0
	}
	return t.ports.Load(1), 1, 2
}

// toDevice gives a flow the address of the device that it leaves by.
func (t translation) toDevice(persistent bool) nft.Exprs {
	load, first, last := t.loadPorts()
	return append(load, &expr.Masq{Persistent: persistent, FullyRandom: t.random, ToPorts: first != 0, RegProtoMin: first, RegProtoMax: last})
}

// to gives a flow an address of the node.
func (t translation) to(a netip.Addr) nft.Exprs {
	const register = 3 // after those of the ports

	load, first, last := t.loadPorts()
	return append(load, &expr.Immediate{Register: register, Data: a.AsSlice()}, &expr.NAT{
		Type:        expr.NATTypeSourceNAT,
		Family:      uint32(nft.FamilyOf(a).Proto),
		RegAddrMin:  register,
		RegProtoMin: first,
		RegProtoMax: last,
		FullyRandom: t.random,
	})
}
