package ruleset

import (
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/datapath/nft"
)

// kubeProxyMark is the default bit by which kube-proxy, in each of its modes, marks a packet for masquerading.
const kubeProxyMark = 0x4000

// markForwarded has a program record the address of a local backend's client; see bpf/lib/clients.h.
const markForwarded = 0x0c000000

// These source ports lie between those of bpf/lib/tuples.h and the ephemeral ones. The nodes of a client and
// of its backend do not see each other's choices, so each has a half.
const (
	firstNetfilterPort = 10000
	firstPortAtBackend = 21384
	lastNetfilterPort  = 32767
)

// KubeProxy holds the rules for the packets that kube-proxy forwards, or leaves alone.
type KubeProxy struct {
	// Sources replace the node's address for the clients that kube-proxy masquerades towards pods.
	// There is at most one for each family.
	Sources []netip.Addr

	// KnownClients lets the policies of local pods see the addresses of these clients, as those behind the tunnel do.
	KnownClients bool

	// Routed addresses are led to this node by the network. A packet of another host that kube-proxy
	// has not translated would go back and forth, so it is dropped.
	Routed []netip.Addr
}

func markedByKubeProxy() nft.Exprs {
	return nft.Meta(expr.MetaKeyMARK).And(hostOrder.PutUint32(kubeProxyMark)).IsNot(0, 0, 0, 0)
}

// masqueradeMarks loads the bits by which kube-proxy and portmap mark a packet for their own masquerading.
func masqueradeMarks() nft.Exprs {
	const portmapMark = 0x2000
	return nft.Meta(expr.MetaKeyMARK).And(hostOrder.PutUint32(kubeProxyMark | portmapMark))
}

// forwardedClients runs just before kube-proxy's masquerading, which then sees no such packet. It
// clears the mark as kube-proxy does, or the tunnel's outer packet would be masqueraded too.
func (b *builder) forwardedClients(k KubeProxy, podLinks string, pods map[nft.Family]nft.Exprs) {
	c := b.chain("forwarded", nftables.ChainTypeNAT, nftables.ChainHookPostrouting, 99)
	notOwn := nft.Meta(expr.MetaKeyIIF).IsNot(0, 0, 0, 0)
	unmark := nft.SetMark(kubeProxyMark, 0)

	if k.KnownClients {
		toLocalPod := nft.Meta(expr.MetaKeyOIFNAME).Is([]byte(podLinks)...)
		b.Append(c, "", markedByKubeProxy(), notOwn, toLocalPod, nft.SetMark(markMask, markForwarded))
	}

	for _, a := range k.Sources {
		f := nft.FamilyOf(a)
		forward := nft.Exprs{
			&expr.Immediate{Register: 1, Data: a.AsSlice()},
			&expr.NAT{Type: expr.NATTypeSourceNAT, Family: uint32(f.Proto), RegAddrMin: 1, FullyRandom: true},
		}
		b.Append(c, "", markedByKubeProxy(), notOwn, destination(f), pods[f], unmark, forward)

		// If neither client nor backend is on this node, the answers would pass it by.
		ofPod := slices.Concat(onlyDestinationTranslated(), notOwn, source(f), pods[f])
		inTransit := slices.Concat(
			nft.Meta(expr.MetaKeyIIFNAME).IsNot([]byte(podLinks)...),
			nft.Meta(expr.MetaKeyOIFNAME).IsNot([]byte(podLinks)...),
		)
		b.Append(c, "", ofPod, inTransit, destination(f), pods[f], forward)
		b.Append(c, "", ofPod, inTransit, nft.Exprs{&expr.Masq{FullyRandom: true}})

		// Netfilter does not see all flows between pods, so it cannot tell whether the client's port is free.
		unprivileged := nft.Payload(expr.PayloadBaseTransportHeader, 0, 2).And(netOrder.PutUint16(^uint16(1023))).IsNot(0, 0)
		betweenPods := slices.Concat(ofPod, destination(f), pods[f])
		protocol := nft.Meta(expr.MetaKeyL4PROTO)
		localClient := nft.Meta(expr.MetaKeyIIFNAME).Is([]byte(podLinks)...)
		b.Append(c, "", betweenPods, localClient, protocol, b.tcpOrUDP(), unprivileged,
			movePort(f, firstNetfilterPort, firstPortAtBackend-1))
		b.Append(c, "", betweenPods, protocol, b.tcpOrUDP(), unprivileged, movePort(f, firstPortAtBackend, lastNetfilterPort))
		b.Append(c, "", betweenPods, f.KeepSource(table)) // or another program could masquerade the rest

		// The IPv6 address has a route only for the node's own ICMP errors; see pkg/node/cluster.
		if a.Is6() {
			strays := b.chain("strays", nftables.ChainTypeFilter, nftables.ChainHookForward, 0)
			b.Append(strays, "", destination(f).Is(a.AsSlice()...), nft.Drop)
		}
	}
}

func movePort(f nft.Family, first, last uint16) nft.Exprs {
	return nft.Exprs{
		&expr.Immediate{Register: 1, Data: netOrder.PutUint16(first)},
		&expr.Immediate{Register: 2, Data: netOrder.PutUint16(last)},
		&expr.NAT{Type: expr.NATTypeSourceNAT, Family: uint32(f.Proto), RegProtoMin: 1, RegProtoMax: 2, FullyRandom: true},
	}
}

// clampMSS serves a process of the node that calls the node's own node port. Its socket has the route of the
// loopback, and learns no smaller MTU. A route that the backend has added lacks the MTU too.
func (b *builder) clampMSS(t Tunnel) {
	const (
		tcpHeader   = 20
		flagsOffset = 13
		syn         = 0x02
		optionMSS   = 2
	)

	c := b.chain("mss", nftables.ChainTypeFilter, nftables.ChainHookInput, 0)
	for _, f := range nft.Families {
		ipHeader := map[int]int{32: 20, 128: 40}[f.Bits()]
		b.Append(c, "",
			nft.Meta(expr.MetaKeyL4PROTO).Is(unix.IPPROTO_TCP),
			nft.Payload(expr.PayloadBaseTransportHeader, flagsOffset, 1).And([]byte{syn}).IsNot(0),
			nft.Meta(expr.MetaKeyIIFNAME).IsName(t.Device),
			nft.Meta(expr.MetaKeyNFPROTO).Is(byte(f.Proto)),
			nft.Exprs{
				&expr.Immediate{Register: 1, Data: netOrder.PutUint16(uint16(t.MTU - ipHeader - tcpHeader))},
				&expr.Exthdr{Op: expr.ExthdrOpTcpopt, SourceRegister: 1, Type: optionMSS, Offset: 2, Len: 2}, // it only lowers
			})
	}
}

// onlyDestinationTranslated matches the flows that kube-proxy or portmap translates and will not masquerade.
func onlyDestinationTranslated() nft.Exprs {
	return slices.Concat(connectionStatus(statusDNAT).IsNot(0, 0, 0, 0), masqueradeMarks().Is(0, 0, 0, 0))
}

// unservedPorts lets local pods pass, because other ports of a routed address may be served elsewhere.
func (b *builder) unservedPorts(r Rules) {
	// It runs after kube-proxy, which refuses a port without backends.
	c := b.chain("unserved", nftables.ChainTypeFilter, nftables.ChainHookForward, 1)
	b.Append(c, "", nft.Meta(expr.MetaKeyIIFNAME).Is([]byte(r.PodLinks)...), nft.Accept)
	b.Append(c, "", markedByKubeProxy(), nft.Accept)
	for _, f := range nft.Families {
		b.Append(c, "unserved port", destination(f), b.addressSet("routed", f, r.KubeProxy.Routed), count, nft.Drop)
	}
}
