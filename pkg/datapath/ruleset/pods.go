package ruleset

import (
	"github.com/google/nftables"
	"github.com/google/nftables/expr"

	"github.com/weirnet/weir/pkg/datapath/nft"
)

// betweenPods keeps the source of the flows between pods and through the tunnel, because it gives their identity.
// Netfilter takes the first translation of a flow, so this chain runs before those of all other programs.
// A flow whose destination netfilter has changed may need a new source, and is left to forwardedClients.
func (b *builder) betweenPods(t Tunnel, pods map[nft.Family]nft.Exprs) {
	const first = -199 // the kernel refuses a lower priority for a chain of this type

	c := b.chain("between_pods", nftables.ChainTypeNAT, nftables.ChainHookPostrouting, first)
	b.Append(c, "", connectionStatus(statusDNAT).IsNot(0, 0, 0, 0), nft.Accept)
	b.Append(c, "", masqueradeMarks().IsNot(0, 0, 0, 0), nft.Accept)

	for _, f := range nft.Families {
		keep := f.KeepSource(table)
		b.Append(c, "", source(f), pods[f], destination(f), pods[f], keep)
		if t.Device != "" {
			b.Append(c, "", nft.Meta(expr.MetaKeyOIFNAME).IsName(t.Device), source(f), pods[f], keep)
			b.Append(c, "", nft.Meta(expr.MetaKeyIIFNAME).IsName(t.Device), destination(f), pods[f], keep)
		}
	}
}
