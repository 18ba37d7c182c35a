package ruleset

import (
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/datapath/nft"
)

// translatedMark is MARK_TRANSLATED in bpf/lib/bridge.h: the packet was sent to a frontend, not to its pod.
const translatedMark = 0x0b000000

// Plaintext says which packets may pass between nodes only encrypted. The rules drop those that a
// missing route, rule or device would send in plaintext, and those that arrive so.
type Plaintext struct {
	Pods      []netip.Prefix // of all nodes, also of unknown ones; empty: nothing is dropped
	Nodes     []netip.Addr   // the addresses of other nodes that pods reach through the tunnel
	Tunnel    string         // the name of its device
	Encrypted string         // the beginning of the names of the devices that encrypt
}

func (b *builder) plaintext(r Rules) {
	p := r.Plaintext
	pods := b.prefixSets("cluster", p.Pods)
	nodes := map[nft.Family]nft.Exprs{}
	for _, f := range nft.Families {
		nodes[f] = b.addressSet("peers", f, p.Nodes)
	}

	untranslated := nft.Meta(expr.MetaKeyMARK).And(hostOrder.PutUint32(markMask)).IsNot(hostOrder.PutUint32(translatedMark)...)

	// Both chains run before the translations of netfilter, which would hide the addresses of pods.
	in := b.chain("plaintext_in", nftables.ChainTypeFilter, nftables.ChainHookPrerouting, -449)
	b.acceptInside(in, r, expr.MetaKeyIIFNAME)
	out := b.chain("plaintext_out", nftables.ChainTypeFilter, nftables.ChainHookPostrouting, 90)
	b.acceptInside(out, r, expr.MetaKeyOIFNAME)
	for _, f := range nft.Families {
		b.Append(in, "plaintext from a pod", source(f), pods[f], count, nft.Drop)
		b.Append(in, "plaintext from a node to a pod", source(f), nodes[f], destination(f), pods[f], untranslated, count, nft.Drop)
		b.Append(out, "plaintext to a pod", destination(f), pods[f], count, nft.Drop)
		for _, pool := range r.Pools {
			if nft.FamilyOf(pool.Addr()) == f {
				b.Append(out, "plaintext from a pod to a node", source(f).In(pool), destination(f), nodes[f], count, nft.Drop)
			}
		}
	}

	// After all translations, an error quotes a local pod's address only if its packet came through the tunnel. One for
	// another node's pod came to a node port in plaintext, and the uplink's program translates its error back.
	late := b.chain("plaintext_errors", nftables.ChainTypeFilter, nftables.ChainHookPostrouting, 201)
	b.acceptInside(late, r, expr.MetaKeyOIFNAME)
	for _, f := range nft.Families {
		for _, pool := range r.Pools {
			if nft.FamilyOf(pool.Addr()) == f {
				b.Append(late, "error that quotes a packet to a pod",
					icmpError(f), destination(f), nodes[f], quoted(f.Destination, f.Type.Bytes).In(pool), count, nft.Drop)
			}
		}
		if r.Tunnel.Device != "" { // its family may be one that no pod has, so Nodes lacks its source
			b.Append(late, "error that quotes a tunnel packet", icmpError(f), quotesUDPPort(f, r.Tunnel.Port), count, nft.Drop)
		}
		if r.Egress.Device != "" {
			b.Append(late, "error that quotes a tunnel packet", icmpError(f), quotesUDPPort(f, r.Egress.Port), count, nft.Drop)
		}
	}

	if t := r.Tunnel; t.Device != "" {
		marked := nft.Meta(expr.MetaKeyMARK).And(hostOrder.PutUint32(t.Mask)).Is(hostOrder.PutUint32(t.Mark)...)
		b.Append(out, "plaintext tunnel packet", marked, udpPort(t.Port), count, nft.Drop)

		local := b.chain("plaintext_tunnel", nftables.ChainTypeFilter, nftables.ChainHookInput, -10)
		unencrypted := nft.Meta(expr.MetaKeyIIFNAME).IsNot([]byte(p.Encrypted)...)
		b.Append(local, "plaintext tunnel packet", udpPort(t.Port), unencrypted, count, nft.Drop)

		if e := r.Egress; e.Device != "" { // its packets lack the mark while its own table is missing
			for _, f := range nft.Families {
				b.Append(out, "plaintext tunnel packet", udpPort(e.Port), destination(f), b.addressSet("gateways", f, t.Nodes), count, nft.Drop)
			}
			b.Append(local, "plaintext tunnel packet", udpPort(e.Port), unencrypted, count, nft.Drop)
		}
	}
}

// acceptInside accepts the packets of the devices that no other machine can read.
func (b *builder) acceptInside(c *nftables.Chain, r Rules, name expr.MetaKey) {
	b.Append(c, "", nft.Meta(name).Is([]byte(r.Plaintext.Encrypted)...), nft.Accept)
	b.Append(c, "", nft.Meta(name).IsName(r.Plaintext.Tunnel), nft.Accept)
	b.Append(c, "", nft.Meta(name).Is([]byte(r.PodLinks)...), nft.Accept)
	b.Append(c, "", nft.Meta(name).IsName("lo"), nft.Accept)
	b.acceptEgress(c, r, name)
}

// icmpError matches the messages that quote another packet.
func icmpError(f nft.Family) nft.Exprs {
	kind := nft.Payload(expr.PayloadBaseTransportHeader, 0, 1)
	if f.Proto == nftables.TableFamilyIPv6 {
		return slices.Concat(nft.Meta(expr.MetaKeyL4PROTO).Is(unix.IPPROTO_ICMPV6), kind.And([]byte{0x80}).Is(0))
	}
	const echoReply, echoRequest = 0, 8
	return slices.Concat(nft.Meta(expr.MetaKeyL4PROTO).Is(unix.IPPROTO_ICMP), kind.IsNot(echoReply), kind.IsNot(echoRequest))
}

// quoted loads bytes of the packet that an ICMP error quotes.
func quoted(offset, length uint32) nft.Exprs {
	const icmpHeader = 8
	return nft.Payload(expr.PayloadBaseTransportHeader, icmpHeader+offset, length)
}

// quotesUDPPort expects no options in the quoted header, as in the packets of the tunnel.
func quotesUDPPort(f nft.Family, port uint16) nft.Exprs {
	protocolAt, header := uint32(9), uint32(20)
	if f.Proto == nftables.TableFamilyIPv6 {
		protocolAt, header = 6, 40
	}
	return slices.Concat(quoted(protocolAt, 1).Is(unix.IPPROTO_UDP), quoted(header+2, 2).Is(netOrder.PutUint16(port)...))
}
