package nft

import (
	"bytes"
	"context"
	"errors"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"go4.org/netipx"
)

// Replace gives a table the content that fill adds, by one transaction. fill may be called twice,
// and must add its chains by BaseChain or Chain.
func Replace(ctx context.Context, t *nftables.Table, fill func(*Batch)) error {
	if update(ctx, t, fill) == nil {
		return nil
	}
	// Not every damage can be undone in place, such as a chain on another hook.
	return Commit(ctx, func(b *Batch) {
		b.DelTable(b.AddTable(t))
		b.AddTable(t)
		fill(b)
	})
}

// update keeps the chains on their hooks. Otherwise a packet could pass a new chain just before
// the commit and the former one just after it, and meet no rule in either.
func update(ctx context.Context, t *nftables.Table, fill func(*Batch)) error {
	return With(ctx, func(c Conn) error {
		chains, chainsErr := c.Chains(t)
		sets, setsErr := c.Sets(t)
		if err := errors.Join(chainsErr, setsErr); err != nil {
			return err
		}
		return Commit(ctx, func(b *Batch) {
			b.FlushTable(b.AddTable(t))
			for _, s := range sets {
				if !s.Anonymous {
					b.DelSet(s)
				}
			}
			fill(b)
			for _, chain := range chains {
				if !slices.Contains(b.chains, chain.Name) {
					b.DelChain(chain)
				}
			}
		})
	})
}

// BaseChain adds a chain on a hook, which accepts by default.
func (b *Batch) BaseChain(t *nftables.Table, name string, kind nftables.ChainType, hook *nftables.ChainHook, priority nftables.ChainPriority) *nftables.Chain {
	policy := nftables.ChainPolicyAccept
	b.chains = append(b.chains, name)
	return b.AddChain(&nftables.Chain{Table: t, Name: name, Type: kind, Hooknum: hook, Priority: &priority, Policy: &policy})
}

// Chain adds a chain that only jumps reach.
func (b *Batch) Chain(t *nftables.Table, name string) *nftables.Chain {
	b.chains = append(b.chains, name)
	return b.AddChain(&nftables.Chain{Table: t, Name: name})
}

// JumpTo runs a chain, and goes on with the next rule unless that has a verdict.
func JumpTo(c *nftables.Chain) *expr.Verdict {
	return &expr.Verdict{Kind: expr.VerdictJump, Chain: c.Name}
}

// Dispatch appends rules that jump by the raw bytes that load ends with. Their maps have no name, because
// nft could not read its own listing of a named one.
func (b *Batch) Dispatch(c *nftables.Chain, load Exprs, jumps []nftables.SetElement) {
	for some := range slices.Chunk(jumps, elementsPerMessage) {
		key := nftables.TypeInteger
		key.Bytes = uint32(len(some[0].Key))
		s := &nftables.Set{Table: c.Table, Name: "__map%d", Anonymous: true, Constant: true, KeyType: key}
		b.Append(c, "", load, b.jumpMap(s, some))
	}
}

// DispatchRanges adds a map, and returns the jump for a loaded address. The chains' sets must be disjoint.
func (b *Batch) DispatchRanges(t *nftables.Table, name string, f Family, targets map[*nftables.Chain]*netipx.IPSet) Exprs {
	var intervals [][]nftables.SetElement
	for c, addresses := range targets {
		for _, r := range addresses.Ranges() {
			if FamilyOf(r.From()) == f {
				intervals = append(intervals, interval(r, JumpTo(c)))
			}
		}
	}

	// An interval without an end must come last.
	slices.SortFunc(intervals, func(a, b []nftables.SetElement) int { return bytes.Compare(a[0].Key, b[0].Key) })
	s := &nftables.Set{Table: t, Name: name + "_" + f.Name, KeyType: f.Type, Interval: true}
	return b.jumpMap(s, slices.Concat(intervals...))
}

func (b *Batch) jumpMap(s *nftables.Set, jumps []nftables.SetElement) Exprs {
	s.IsMap = true
	s.DataType = nftables.TypeVerdict
	b.Set(s, jumps)
	return Exprs{&expr.Lookup{SourceRegister: register, IsDestRegSet: true, SetName: s.Name, SetID: s.ID}}
}

// interval returns the elements of a range. Only a map has a verdict.
func interval(r netipx.IPRange, verdict *expr.Verdict) []nftables.SetElement {
	elements := []nftables.SetElement{{Key: r.From().AsSlice(), VerdictData: verdict}}
	if end := r.To().Next(); end.IsValid() {
		elements = append(elements, nftables.SetElement{Key: end.AsSlice(), IntervalEnd: true})
	}
	return elements
}

// Elements returns the addresses of the family as the elements of a set.
func (f Family) Elements(addresses []netip.Addr) (elements []nftables.SetElement) {
	for _, a := range addresses {
		if a.BitLen() == f.Bits() {
			elements = append(elements, nftables.SetElement{Key: a.AsSlice()})
		}
	}
	return elements
}

// PrefixSets adds the sets NAME_ip and NAME_ip6, and returns the lookups in them.
func (b *Batch) PrefixSets(t *nftables.Table, name string, prefixes []netip.Prefix) map[Family]Exprs {
	var union netipx.IPSetBuilder // the kernel refuses intervals that overlap
	for _, p := range prefixes {
		union.AddPrefix(p)
	}
	merged, _ := union.IPSet() // it leaves invalid prefixes out

	elements := map[Family][]nftables.SetElement{}
	for _, r := range merged.Ranges() {
		f := FamilyOf(r.From())
		elements[f] = append(elements[f], interval(r, nil)...)
	}

	lookups := map[Family]Exprs{}
	for _, f := range Families {
		intervals := &nftables.Set{Table: t, Name: name + "_" + f.Name, KeyType: f.Type, Interval: true, AutoMerge: true}
		lookups[f] = b.Set(intervals, elements[f])
	}
	return lookups
}
