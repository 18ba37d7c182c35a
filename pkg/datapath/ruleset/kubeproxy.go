package ruleset

import (
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"

	"github.com/weirnet/weir/internal/linux/nft"
)

// kubeProxyMark is the default bit by which kube-proxy, in each of its modes, marks a packet for masquerading.
const kubeProxyMark = 0x4000

// These source ports lie between those of bpf/lib/tuples.h and the ephemeral ones.
const firstNetfilterPort, lastNetfilterPort = 10000, 32767

// KubeProxy holds the rules for the packets that kube-proxy forwards, or leaves alone.
type KubeProxy struct {
	// Sources replace the node's address for the clients that kube-proxy masquerades towards Pods.
	// There is at most one for each family.
	Sources []netip.Addr
	Pods    []netip.Prefix // of all nodes

	// Routed addresses are led to this node by the network. A packet of another host that kube-proxy
	// has not translated would go back and forth, so it is dropped.
	Routed []netip.Addr
}

func markedByKubeProxy() nft.Exprs {
	return nft.Meta(expr.MetaKeyMARK).And(hostOrder.PutUint32(kubeProxyMark)).IsNot(0, 0, 0, 0)
}

// forwardedClients runs just before kube-proxy's masquerading, which then sees no such packet. It
// clears the mark as kube-proxy does, or the tunnel's outer packet would be masqueraded too.
func (b *builder) forwardedClients(k KubeProxy, podLinks string) {
	c := b.chain("forwarded", nftables.ChainTypeNAT, nftables.ChainHookPostrouting, 99)
	pods := b.prefixSets("pods", k.Pods)
	notOwn := nft.Meta(expr.MetaKeyIIF).IsNot(0, 0, 0, 0)
	unmark := append(nft.Meta(expr.MetaKeyMARK).And(hostOrder.PutUint32(^uint32(kubeProxyMark))),
		&expr.Meta{Key: expr.MetaKeyMARK, SourceRegister: true, Register: 1})
	for _, a := range k.Sources {
		f := nft.FamilyOf(a)
		forward := nft.Exprs{
			&expr.Immediate{Register: 1, Data: a.AsSlice()},
			&expr.NAT{Type: expr.NATTypeSourceNAT, Family: uint32(f.Proto), RegAddrMin: 1, FullyRandom: true},
		}
		b.Append(c, "", markedByKubeProxy(), notOwn, destination(f), pods[f], unmark, forward)

		// If neither client nor backend is on this node, the answers would pass it by.
		ofPod := slices.Concat(onlyDestinationTranslated(), notOwn, source(f), pods[f])
		inTransit := slices.Concat(nft.Meta(expr.MetaKeyIIFNAME).IsNot([]byte(podLinks)...), nft.Meta(expr.MetaKeyOIFNAME).IsNot([]byte(podLinks)...))
		b.Append(c, "", ofPod, inTransit, destination(f), pods[f], forward)
		b.Append(c, "", ofPod, inTransit, nft.Exprs{&expr.Masq{FullyRandom: true}})

		// Netfilter does not see all flows between pods, so it cannot tell whether the client's port is free.
		unprivileged := nft.Payload(expr.PayloadBaseTransportHeader, 0, 2).And(netOrder.PutUint16(^uint16(1023))).IsNot(0, 0)
		b.Append(c, "", ofPod, destination(f), pods[f], nft.Meta(expr.MetaKeyL4PROTO), b.tcpOrUDP(), unprivileged, nft.Exprs{
			&expr.Immediate{Register: 1, Data: netOrder.PutUint16(firstNetfilterPort)},
			&expr.Immediate{Register: 2, Data: netOrder.PutUint16(lastNetfilterPort)},
			&expr.NAT{Type: expr.NATTypeSourceNAT, Family: uint32(f.Proto), RegProtoMin: 1, RegProtoMax: 2, FullyRandom: true},
		})
	}
}

// onlyDestinationTranslated matches the flows that kube-proxy or portmap translates and will not masquerade.
func onlyDestinationTranslated() nft.Exprs {
	const portmapMark, statusDNAT = 0x2000, 0x20
	return slices.Concat(
		nft.Exprs{&expr.Ct{Key: expr.CtKeySTATUS, Register: 1}}.And(hostOrder.PutUint32(statusDNAT)).IsNot(0, 0, 0, 0),
		nft.Meta(expr.MetaKeyMARK).And(hostOrder.PutUint32(kubeProxyMark|portmapMark)).Is(0, 0, 0, 0))
}

// unservedPorts lets local pods pass, because other ports of a routed address may be served elsewhere.
func (b *builder) unservedPorts(r Rules) {
	c := b.chain("unserved", nftables.ChainTypeFilter, nftables.ChainHookForward, 1) // after kube-proxy, which refuses a port without backends
	b.Append(c, "", nft.Meta(expr.MetaKeyIIFNAME).Is([]byte(r.PodLinks)...), nft.Accept)
	b.Append(c, "", markedByKubeProxy(), nft.Accept)
	for _, f := range nft.Families {
		b.Append(c, "unserved port", destination(f), b.addressSet("routed", f, r.KubeProxy.Routed), count, nft.Drop)
	}
}
