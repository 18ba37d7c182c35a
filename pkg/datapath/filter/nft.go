package filter

import (
	"context"
	"encoding/binary"
	"errors"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"

	"github.com/weirnet/weir/pkg/datapath/nft"
)

const tableHasOwner = 2 // NFT_TABLE_F_OWNER

// tableFamilies are those whose chains see routed packets.
var tableFamilies = map[string]nftables.TableFamily{"ip": nftables.TableFamilyIPv4, "ip6": nftables.TableFamilyIPv6, "inet": nftables.TableFamilyINet}

func (c Chain) inKernel() *nftables.Chain {
	return &nftables.Chain{Table: &nftables.Table{Family: tableFamilies[c.Family], Name: c.Table}, Name: c.Name}
}

func (r Rule) insertNft(b *nft.Batch) {
	if r.Device != "" {
		key := expr.MetaKeyIIFNAME
		if r.To {
			key = expr.MetaKeyOIFNAME
		}
		b.Insert(r.Chain.inKernel(), r.Chain.after.handle, comment, nft.Meta(key).IsName(r.Device), nft.Accept)
		return
	}

	c, f := r.Chain.inKernel(), nft.FamilyOf(r.Prefix.Addr())
	offset := f.Source
	if r.To {
		offset = f.Destination
	}
	b.Insert(c, r.Chain.after.handle, comment, f.Address(c.Table, offset).In(r.Prefix), nft.Accept)
}

// nftChains reads the base chains that see forwarded packets.
func nftChains(ctx context.Context, podLinks string) (out []seen, ours []Rule, err error) {
	err = eachFilterChain(ctx, nftables.ChainHookForward, func(conn nft.Conn, chain Chain) error {
		t := chain.inKernel().Table
		callers := func(name string) (int, error) { return conn.Callers(t, name) }
		places, rules, err := newReader(nftTable(conn, t, podLinks), callers).read(chain)
		out = append(out, places...)
		ours = append(ours, rules...)
		return err
	})
	return out, ours, err
}

// isOwnTable reports whether a part of Weir keeps the table, and would put back what another part changed in it.
func isOwnTable(name string) bool { return name == "weir" || strings.HasPrefix(name, "weir_") }

// eachFilterChain visits the base chains that other programs have at a hook, until an error. A kernel without nftables has none.
func eachFilterChain(ctx context.Context, hook *nftables.ChainHook, visit func(nft.Conn, Chain) error) error {
	err := nft.With(ctx, func(conn nft.Conn) error {
		tables, err := conn.Tables()
		if err != nil {
			return err
		}
		chains, err := conn.Chains(&nftables.Table{})
		for _, c := range chains {
			chain := Chain{Tool: "nft", Family: familyName(c.Table), Table: c.Table.Name, Name: c.Name}
			if chain.Family == "" || c.Type != nftables.ChainTypeFilter || *c.Hooknum != *hook || isOwnTable(chain.Table) {
				continue
			}
			chain.owned = slices.ContainsFunc(tables, func(t *nftables.Table) bool {
				return t.Family == c.Table.Family && t.Name == c.Table.Name && t.Flags&tableHasOwner != 0
			})
			if *c.Policy == nftables.ChainPolicyDrop {
				chain.Drops = "policy"
			}

			if err := visit(conn, chain); err != nil {
				return err
			}
		}
		return err
	})
	if errors.Is(err, nft.ErrUnsupported) {
		return nil
	}
	return err
}

func familyName(t *nftables.Table) string {
	for name, f := range tableFamilies {
		if f == t.Family {
			return name
		}
	}
	return ""
}

// nftTable reads the chains of a table when they are asked for.
func nftTable(conn nft.Conn, t *nftables.Table, podLinks string) table {
	return func(chain string) (entries []entry, _ error) {
		rules, err := conn.Rules(t, chain)
		for _, r := range rules {
			conditions, verdict := split(r)
			entries = append(entries, entry{
				matches: match(conditions, t.Family, podLinks),
				needs:   matchEach(conditions, t.Family, podLinks),
				verdict: verdict,
				mayDrop: slices.ContainsFunc(r.Exprs, decidesElsewhere),
				comment: r.Comment,
				logs:    slices.ContainsFunc(r.Exprs, logs),
				at:      position{handle: r.Handle},
			})
		}
		return entries, err
	}
}

func logs(e nft.Expr) bool {
	return e.Name == "log" || slices.Contains(loggingTargets, strings.TrimPrefix(e.Name, "xt "))
}

// split returns the parts of a rule. An unknown expression is a nil condition; a reject is a drop.
func split(rule nft.Rule) (conditions []expr.Any, verdict expr.Verdict) {
	for _, e := range rule.Exprs {
		if v, ok := e.Decoded.(*expr.Verdict); ok {
			return conditions, *v
		}
		switch e.Name {
		case "counter", "log", "xt comment":
		case "reject", "xt REJECT":
			return conditions, expr.Verdict{Kind: expr.VerdictDrop}
		default:
			conditions = append(conditions, e.Decoded)
		}
	}
	return conditions, expr.Verdict{Kind: expr.VerdictContinue}
}

// take removes and returns the first expression if it is a T.
func take[T expr.Any](list *[]expr.Any) (first T) {
	if len(*list) > 0 {
		if e, ok := (*list)[0].(T); ok {
			first, *list = e, (*list)[1:]
		}
	}
	return first
}

// match returns the packets that meet the conditions; none unless these are just one prefix,
// one device, the links of pods or a kind of Clients.
func match(rest []expr.Any, family nftables.TableFamily, podLinks string) (a accepts) {
	if len(rest) == 0 {
		return accepts{everything: true}
	}
	if clients := matchClients(rest); clients != 0 {
		return accepts{clients: clients}
	}
	if matchesEstablished(rest) {
		return accepts{replies: true}
	}
	meta, load, mask, equal := take[*expr.Meta](&rest), take[*expr.Payload](&rest), take[*expr.Bitwise](&rest), take[*expr.Cmp](&rest)
	switch {
	case equal == nil || equal.Op != expr.CmpOpEq:
	case load != nil:
		if meta == nil && len(rest) == 0 {
			return matchPrefix(family, load, mask, equal.Data)
		}
	case meta == nil || mask != nil:
	case meta.Key == expr.MetaKeyNFPROTO:
		inner := match(rest, nftables.TableFamily(equal.Data[0]), podLinks)
		a.from, a.to = inner.from, inner.to
	case len(rest) == 0 && string(equal.Data) == podLinks:
		a.fromPods, a.toPods = meta.Key == expr.MetaKeyIIFNAME, meta.Key == expr.MetaKeyOIFNAME
	case len(rest) == 0 && (meta.Key == expr.MetaKeyIIFNAME || meta.Key == expr.MetaKeyOIFNAME):
		a.devices = []Rule{{Device: strings.TrimRight(string(equal.Data), "\x00"), To: meta.Key == expr.MetaKeyOIFNAME}}
	}
	return a
}

// matchesEstablished takes any set of states to have that one.
func matchesEstablished(rest []expr.Any) bool {
	if ct := take[*expr.Ct](&rest); ct == nil || ct.Key != expr.CtKeySTATE {
		return false
	}
	if mask := take[*expr.Bitwise](&rest); mask != nil {
		return len(rest) == 1 && len(mask.Mask) == 4 && binary.NativeEndian.Uint32(mask.Mask)&expr.CtStateBitESTABLISHED != 0
	}
	return take[*expr.Lookup](&rest) != nil && len(rest) == 0
}

// matchPrefix knows both forms of a prefix: a masked address, and the first bytes of an address.
func matchPrefix(family nftables.TableFamily, load *expr.Payload, mask *expr.Bitwise, value []byte) (a accepts) {
	bits := 8 * len(value)
	if mask != nil {
		ones, all := net.IPMask(mask.Mask).Size()
		if all != bits || slices.ContainsFunc(mask.Xor, func(b byte) bool { return b != 0 }) {
			return a
		}
		bits = ones
	}
	for _, f := range nft.Families {
		if f.Proto != family || load.Base != expr.PayloadBaseNetworkHeader || 8*len(value) > f.Bits() {
			continue
		}
		whole := make([]byte, f.Type.Bytes)
		copy(whole, value)
		addr, _ := netip.AddrFromSlice(whole)
		switch p := netip.PrefixFrom(addr, bits); load.Offset {
		case f.Source:
			a.from = append(a.from, p)
		case f.Destination:
			a.to = append(a.to, p)
		}
	}
	return a
}
