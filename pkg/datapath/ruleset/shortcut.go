package ruleset

import (
	"math"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"

	"github.com/weirnet/weir/pkg/datapath/nft"
)

const connmarkAccepted = 0x0f000000 // CONNMARK_ACCEPTED in bpf/lib/nfconn.h

// markAccepted marks a forwarded connection when a reply has passed all other chains. Conntrack keeps a connection
// only if its first packet has, so the firewall has then accepted both directions. An ICMP error is no reply.
func (b *builder) markAccepted() {
	const reply = 1
	conntrack := func(key expr.CtKey) nft.Exprs { return nft.Exprs{&expr.Ct{Key: key, Register: 1}} }

	c := b.chain("accepted", nftables.ChainTypeFilter, nftables.ChainHookPostrouting, math.MaxInt32-1)
	b.Append(c, "",
		conntrack(expr.CtKeyMARK).Is(0, 0, 0, 0),
		conntrack(expr.CtKeyDIRECTION).Is(reply),
		nft.Meta(expr.MetaKeyIIF).IsNot(0, 0, 0, 0),
		nft.Meta(expr.MetaKeyL4PROTO), b.tcpOrUDP(),
		nft.Exprs{
			&expr.Immediate{Register: 1, Data: hostOrder.PutUint32(connmarkAccepted)},
			&expr.Ct{Key: expr.CtKeyMARK, SourceRegister: true, Register: 1},
		})
}
