package nfct

import (
	"context"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/datapath/nft"
)

func blockTable() *nftables.Table {
	return &nftables.Table{Family: nftables.TableFamilyINet, Name: "weir_handover"}
}

func blockSet(f nft.Family) *nftables.Set {
	key := nftables.MustConcatSetType(f.Type, f.Type, nftables.TypeInetProto, nftables.TypeInetService, nftables.TypeInetService)
	return &nftables.Set{Table: blockTable(), Name: "blocked_" + f.Name, KeyType: key}
}

// elements returns the keys of a family's tuples. Each field fills whole registers of four bytes.
func elements(f nft.Family, tuples []Tuple) (out []nftables.SetElement) {
	for _, t := range tuples {
		if t.From.Addr().BitLen() == f.Bits() {
			key := slices.Concat(t.From.Addr().AsSlice(), t.To.Addr().AsSlice(), []byte{t.Protocol, 0, 0, 0})
			key = binary.BigEndian.AppendUint32(key, uint32(t.From.Port())<<16)
			key = binary.BigEndian.AppendUint32(key, uint32(t.To.Port())<<16)
			out = append(out, nftables.SetElement{Key: key})
		}
	}
	return out
}

// loadTuple loads a packet's tuple in the form of elements.
func loadTuple(f nft.Family) nft.Exprs {
	words := f.Type.Bytes / 4
	next := unix.NFT_REG32_00 + 2*words
	return append(f.Address(blockTable(), f.Source),
		&expr.Payload{DestRegister: unix.NFT_REG32_00 + words, Base: expr.PayloadBaseNetworkHeader, Offset: f.Destination, Len: f.Type.Bytes},
		&expr.Meta{Register: next, Key: expr.MetaKeyL4PROTO},
		&expr.Payload{DestRegister: next + 1, Base: expr.PayloadBaseTransportHeader, Offset: 0, Len: 2},
		&expr.Payload{DestRegister: next + 2, Base: expr.PayloadBaseTransportHeader, Offset: 2, Len: 2})
}

// Block drops the packets with these tuples before conntrack sees them. Earlier blocks stay.
func Block(ctx context.Context, tuples []Tuple) error {
	return nft.Commit(ctx, func(b *nft.Batch) {
		table := b.AddTable(blockTable())
		hooks := map[string]*nftables.ChainHook{"prerouting": nftables.ChainHookPrerouting, "output": nftables.ChainHookOutput}
		var chains []*nftables.Chain
		for name, hook := range hooks {
			chains = append(chains, b.AddChain(&nftables.Chain{
				Table:    table,
				Name:     name,
				Type:     nftables.ChainTypeFilter,
				Hooknum:  hook,
				Priority: nftables.ChainPriorityRaw,
			}))
		}

		b.FlushTable(table) // only its rules
		for _, f := range nft.Families {
			blocked := b.Set(blockSet(f), elements(f, tuples))
			for _, chain := range chains {
				b.Append(chain, "", loadTuple(f), blocked, nft.Drop)
			}
		}
	})
}

// Unblock ends the block of tuples, which must be distinct and blocked.
func Unblock(ctx context.Context, tuples []Tuple) error {
	return nft.Commit(ctx, func(b *nft.Batch) {
		for _, f := range nft.Families {
			b.DeleteElements(blockSet(f), elements(f, tuples))
		}
	})
}

// UnblockAll removes all that Block has made, if anything.
func UnblockAll(ctx context.Context) error {
	err := nft.Commit(ctx, func(b *nft.Batch) { b.DelTable(b.AddTable(blockTable())) })
	if errors.Is(err, nft.ErrUnsupported) {
		return nil
	}
	return err
}
