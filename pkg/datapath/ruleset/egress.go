package ruleset

import (
	"github.com/google/nftables"
	"github.com/google/nftables/expr"

	"github.com/weirnet/weir/pkg/datapath/nft"
)

// Egress is the VXLAN device of the egress gateway, whose packets a table of its own checks.
type Egress struct {
	Device string // empty: there is none
	Port   uint16
	Served uint32 // the mark of the connections that this node carries for the pods of others
}

// acceptEgress accepts the packets that come from the device of the egress gateway, or go into it.
func (b *builder) acceptEgress(c *nftables.Chain, r Rules, name expr.MetaKey) {
	if r.Egress.Device != "" {
		b.Append(c, "", nft.Meta(name).IsName(r.Egress.Device), nft.Accept)
	}
}

// egressReplies keeps a gateway's replies in the device while its own table is missing. The pod's node
// would take one that comes by another way for an outside client's, and let the pod answer from its address.
func (b *builder) egressReplies(e Egress) {
	const reply = 1

	c := b.chain("egress_replies", nftables.ChainTypeFilter, nftables.ChainHookPostrouting, 151)
	b.Append(c, "reply beside the egress device",
		nft.Exprs{&expr.Ct{Key: expr.CtKeyMARK, Register: 1}}.And(hostOrder.PutUint32(markMask)).Is(hostOrder.PutUint32(e.Served)...),
		nft.Exprs{&expr.Ct{Key: expr.CtKeyDIRECTION, Register: 1}}.Is(reply),
		nft.Meta(expr.MetaKeyOIFNAME).IsNot([]byte(e.Device)...),
		count, nft.Drop)
}

// dropUntracked drops the packets that netfilter cannot masquerade, such as a FIN without a connection. They
// would have their pod's address. The egress gateway causes them when it ends the connections of a former policy.
func (b *builder) dropUntracked(r Rules, pools, inside map[nft.Family]nft.Exprs) {
	c := b.chain("untracked", nftables.ChainTypeFilter, nftables.ChainHookPostrouting, 102)
	invalid := hasConnectionState(expr.CtStateBitINVALID)
	notBypassed := nft.Meta(expr.MetaKeyMARK).And(hostOrder.PutUint32(markMask)).IsNot(hostOrder.PutUint32(markBypassed)...)
	fromPod := nft.Meta(expr.MetaKeyIIFNAME).Is([]byte(r.PodLinks)...)

	b.acceptEgress(c, r, expr.MetaKeyOIFNAME)
	for _, f := range nft.Families {
		b.Append(c, "packet without a connection", invalid, notBypassed, fromPod, source(f), pools[f], destination(f), inside[f].Missing(), count, nft.Drop)
	}
}
