package filter

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"

	"github.com/google/nftables/expr"
	"github.com/google/nftables/xt"

	"github.com/weirnet/weir/internal/linux/nft"
)

// Between an outside client and a backend on another node, the firewall sees no address of this node's
// pods. But the programs mark each packet whose destination they translate, in both directions.
const (
	translatedMark = 0x0b000000 // MARK_TRANSLATED in bpf/lib/bridge.h
	markMask       = 0x0f000000
)

var (
	markText  = fmt.Sprintf("%#x/%#x", translatedMark, markMask) // as iptables prints it
	markBytes = binary.NativeEndian.AppendUint32(nil, translatedMark)
	maskBytes = binary.NativeEndian.AppendUint32(nil, markMask)
	markInfo  = xt.Unknown(slices.Concat(markBytes, maskBytes, make([]byte, 8))) // struct xt_mark_mtinfo1, padded
)

// WithNodePorts returns the state in which the outside clients of Services must pass too.
func (s State) WithNodePorts() State {
	s.Missing = slices.Clone(s.Missing)
	for _, c := range s.dropping {
		if !c.accepts.everything && !c.accepts.nodePorts {
			s.Missing = append(s.Missing, Rule{Chain: c.chain, NodePorts: true})
		}
	}
	return s
}

// Drops reports whether a chain drops packets from or to a prefix beyond this node.
func (s State) Drops(chain Chain, p netip.Prefix) bool {
	return slices.ContainsFunc(s.dropping, func(c seen) bool {
		byAddress := accepts{from: c.accepts.from, to: c.accepts.to, everything: c.accepts.everything}
		passes := byAddress.holds(p, false) && byAddress.holds(p, true)
		return c.chain == chain && chain.sees(p) && !passes
	})
}

// PassesCallsFrom reports whether a chain passes the connections that the hosts of all these prefixes open.
func (s State) PassesCallsFrom(chain Chain, prefixes []netip.Prefix) bool {
	return slices.ContainsFunc(s.dropping, func(c seen) bool {
		isRefused := func(p netip.Prefix) bool { return chain.sees(p) && !(accepts{from: c.accepts.from}).holds(p, false) }
		return c.chain == chain && c.accepts.replies && !slices.ContainsFunc(prefixes, isRefused)
	})
}

// iptablesNft returns the iptables that manages a chain of nftables; empty: none does.
func (c Chain) iptablesNft() string {
	if c.Table != "filter" || c.Name != "FORWARD" {
		return ""
	}
	return map[string]string{"ip": "iptables-nft", "ip6": "ip6tables-nft"}[c.Family]
}

// acceptMark prefers the extension of iptables in that tool's chain. An older iptables does not know
// the native match, and could save and restore the rule without its condition.
func (c Chain) acceptMark(ctx context.Context) error {
	insert := func(condition nft.Exprs) error {
		return nft.Commit(ctx, func(b *nft.Batch) { b.Insert(c.inKernel(), c.kubeProxy.handle, comment, condition, nft.Accept) })
	}

	if c.iptablesNft() != "" && insert(nft.Exprs{&expr.Match{Name: "mark", Rev: 1, Info: &markInfo}}) == nil {
		return nil
	}
	return insert(nft.Meta(expr.MetaKeyMARK).And(maskBytes).Is(markBytes...))
}

// matchesMark reports whether the conditions are just one of those that acceptMark writes.
func matchesMark(rest []expr.Any) bool {
	if extension := take[*expr.Match](&rest); extension != nil {
		info, ok := extension.Info.(*xt.Unknown)
		return ok && extension.Name == "mark" && len(rest) == 0 && bytes.Equal(*info, markInfo)
	}

	meta := take[*expr.Meta](&rest)
	mask := take[*expr.Bitwise](&rest)
	equal := take[*expr.Cmp](&rest)
	if meta == nil || mask == nil || equal == nil || len(rest) > 0 {
		return false
	}
	loadsBits := meta.Key == expr.MetaKeyMARK && bytes.Equal(mask.Mask, maskBytes)
	return loadsBits && equal.Op == expr.CmpOpEq && bytes.Equal(equal.Data, markBytes)
}
