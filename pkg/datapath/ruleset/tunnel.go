package ruleset

import (
	"github.com/google/nftables"
	"github.com/google/nftables/expr"

	"github.com/weirnet/weir/pkg/datapath/nft"
)

// tunnel keeps processes and masqueraded pods from writing an outer header that a node would trust.
// It runs after all translations. Only a process with CAP_NET_ADMIN or CAP_NET_RAW can set a mark.
func (b *builder) tunnel(r Rules) {
	t := r.Tunnel
	isOuter := nft.Meta(expr.MetaKeyMARK).And(hostOrder.PutUint32(t.Mask)).Is(hostOrder.PutUint32(t.Mark)...)
	nodes := map[nft.Family]nft.Exprs{}

	c := b.chain("tunnel", nftables.ChainTypeFilter, nftables.ChainHookPostrouting, 200)
	b.Append(c, "", isOuter, nft.Accept)
	for _, f := range nft.Families {
		nodes[f] = b.addressSet("nodes", f, t.Nodes)
		b.Append(c, "forged tunnel packet", udpPort(t.Port), source(f), nodes[f], count, nft.Drop)
	}

	if r.translates() {
		b.untrackOuter(t, isOuter, nodes)
	}
}

// untrackOuter keeps the tunnel's outer packets from conntrack, where each inner flow would take an entry.
// Other packets to the port may belong to a translated flow, so they stay tracked.
func (b *builder) untrackOuter(t Tunnel, isOuter nft.Exprs, nodes map[nft.Family]nft.Exprs) {
	const beforeConntrack = -300

	in := b.chain("outer_in", nftables.ChainTypeFilter, nftables.ChainHookPrerouting, beforeConntrack)
	for _, a := range t.Local {
		f := nft.FamilyOf(a)
		b.Append(in, "", udpPort(t.Port), destination(f).Is(a.AsSlice()...), source(f), nodes[f], nft.NoTrack)
	}

	out := b.chain("outer_out", nftables.ChainTypeFilter, nftables.ChainHookOutput, beforeConntrack)
	b.Append(out, "", isOuter, udpPort(t.Port), nft.NoTrack)
}
