package ruleset

import (
	"github.com/google/nftables"
	"github.com/google/nftables/expr"

	"github.com/weirnet/weir/pkg/datapath/nft"
	"github.com/weirnet/weir/pkg/datapath/route"
)

// keepsNodesBesideTunnel reports whether the table has the chain of besideTunnel. That needs conntrack, which must not
// start for its sake alone. Encryption lets nothing of a pod pass beside the tunnel.
func (r Rules) keepsNodesBesideTunnel() bool {
	return r.Tunnel.MTU > 0 && len(r.Plaintext.Pods) == 0 && r.translates()
}

// besideTunnel marks the connections between two nodes that netfilter translates for a local pod: the pod's own calls,
// and those that lead to it, as by a host port. The pod's address would route its packets into the tunnel. A reverse path
// filter would then drop those that come beside it, and the other node would drop replies from a virtual address.
// It runs after the translation of destinations, and before the egress gateway sets its marks.
func (b *builder) besideTunnel(r Rules, called map[nft.Family]nft.Exprs) {
	const reply = 1
	originalDestination := map[int]expr.CtKey{32: 20, 128: 22} // NFT_CT_DST_IP and NFT_CT_DST_IP6

	c := b.chain("beside_tunnel", nftables.ChainTypeFilter, nftables.ChainHookPrerouting, -95)
	b.Append(c, "", hasConnectionState(expr.CtStateBitUNTRACKED|expr.CtStateBitINVALID), nft.Accept) // an inner packet would inherit the mark
	b.Append(c, "", nft.Meta(expr.MetaKeyIIFNAME).IsName(r.Tunnel.Device), nft.Accept)
	b.Append(c, "", nft.Meta(expr.MetaKeyMARK).And(hostOrder.PutUint32(markMask)).IsNot(0, 0, 0, 0), nft.Accept)

	pools := b.prefixSets("own", r.Pools)
	if called != nil {
		b.markNodeCalls(r, c, pools, called)
	}
	b.Append(c, "", connectionStatus(statusDNAT|statusSNAT).Is(0, 0, 0, 0), nft.Accept)

	mark := nft.SetMark(route.MainMark, route.MainMark)
	fromPod := nft.Meta(expr.MetaKeyIIFNAME).Is([]byte(r.PodLinks)...)
	isReply := nft.Exprs{&expr.Ct{Key: expr.CtKeyDIRECTION, Register: 1}}.Is(reply)

	for _, f := range nft.Families {
		nodes := b.addressSet("beside", f, r.Tunnel.Nodes)
		b.Append(c, "", source(f), nodes, mark) // the reverse path filter asks for the route of the reply

		// A call of the gateway address has come through the tunnel.
		firstDestination := nft.Exprs{nft.DirectedCt{Ct: &expr.Ct{Key: originalDestination[f.Bits()], Register: 1}}}
		b.Append(c, "", fromPod, isReply, destination(f), nodes, firstDestination, pools[f].Missing(), mark)
	}
}
