package ruleset

import (
	"context"
	"net/netip"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/datapath/nft"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/pkg/workload"
)

// Bits of the status of a connection in netfilter.
const (
	statusSNAT = 0x10
	statusDNAT = 0x20
)

// Chained holds the rules of a node on which another plugin connects the pods.
type Chained struct {
	Enforces bool           // some namespace is enforced; otherwise there are no rules
	Pods     []netip.Prefix // of all nodes, as far as they are known; they may overlap

	// Unguarded has the addresses of the nodes that lack these rules, so nothing tells their clients from themselves.
	// Their packets to the Exposed ports of local pods all count as those of clients.
	Unguarded []netip.Addr
	Exposed   []workload.Frontend
}

const unguardedSet = "unguarded"

// UnguardedNodes returns Chained.Unguarded of the table in the kernel.
func UnguardedNodes(ctx context.Context) []netip.Addr { return readAddressSet(ctx, unguardedSet) }

func connectionStatus(bits uint32) nft.Exprs {
	return nft.Exprs{&expr.Ct{Key: expr.CtKeySTATUS, Register: 1}}.And(hostOrder.PutUint32(bits))
}

// hasConnectionState matches a packet in any of the states.
func hasConnectionState(bits uint32) nft.Exprs {
	return nft.Exprs{&expr.Ct{Key: expr.CtKeySTATE, Register: 1}}.And(hostOrder.PutUint32(bits)).IsNot(0, 0, 0, 0)
}

// masqueradedClients lowers the TTL of the packets that the node forwards to a Service or a pod under its own
// address, so that the pod's node can tell them from this node's own.
//
// The pod's node could not route an answer to any other address, and a range of source ports would
// also need a translation of the node's own connections. The rules come after all translations,
// so it does not matter which program has masqueraded the client.
func (b *builder) masqueradedClients(r Chained) {
	const (
		directionOriginal = 0
		etherTypeOffset   = 12
	)

	c := b.chain("masqueraded", nftables.ChainTypeFilter, nftables.ChainHookPostrouting, 200)
	pods := b.prefixSets("pods", r.Pods)
	toService := connectionStatus(statusDNAT).IsNot(0, 0, 0, 0)
	request := nft.Exprs{&expr.Ct{Key: expr.CtKeyDIRECTION, Register: 1}}.Is(directionOriginal)

	// A packet that a bridge forwards has no input device here, but unlike the node's own it has a frame.
	routed := nft.Meta(expr.MetaKeyIIF).IsNot(0, 0, 0, 0)
	bridged := nft.Payload(expr.PayloadBaseLLHeader, etherTypeOffset, 2).IsNot(0, 0)

	b.Append(c, "", connectionStatus(statusSNAT).Is(0, 0, 0, 0), nft.Accept)
	for _, f := range nft.Families {
		for _, forwarded := range []nft.Exprs{routed, bridged} {
			b.Append(c, "", toService, request, forwarded, limitTTL(f))
			b.Append(c, "", destination(f), pods[f], request, forwarded, limitTTL(f))
		}
	}
}

// unguardedClients lowers the TTL for the nodes that cannot do it themselves.
func (b *builder) unguardedClients(r Chained) {
	c := b.chain("unguarded", nftables.ChainTypeFilter, nftables.ChainHookForward, 0)
	for _, f := range nft.Families {
		b.Append(c, "", source(f), b.addressSet(unguardedSet, f, r.Unguarded), b.toAnyOf("exposed", f, r.Exposed), limitTTL(f))
	}
}

// limitTTL never raises the TTL, so a routing loop still ends.
func limitTTL(f nft.Family) nft.Exprs {
	const (
		ttlOffset      = 8
		checksumOffset = 10
		hopLimitOffset = 7
	)

	write := &expr.Payload{OperationType: expr.PayloadWrite, SourceRegister: 1, Base: expr.PayloadBaseNetworkHeader, Offset: hopLimitOffset, Len: 1}
	if f.Proto == unix.NFPROTO_IPV4 { // the checksum needs a whole word, which also has the protocol
		write.Offset, write.Len = ttlOffset, 2
		write.CsumType, write.CsumOffset = expr.CsumTypeInet, checksumOffset
	}

	e := nft.Meta(expr.MetaKeyNFPROTO).Is(byte(f.Proto))
	e = append(e, nft.Payload(write.Base, write.Offset, write.Len)...)
	return append(e,
		&expr.Cmp{Op: expr.CmpOpGt, Register: 1, Data: []byte{types.ForwardedTTL}},
		&expr.Bitwise{
			SourceRegister: 1,
			DestRegister:   1,
			Len:            write.Len,
			Mask:           []byte{0, 0xff}[:write.Len],
			Xor:            []byte{types.ForwardedTTL, 0}[:write.Len],
		},
		write,
	)
}
