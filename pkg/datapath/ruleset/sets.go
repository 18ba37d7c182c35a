package ruleset

import (
	"context"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/datapath/nft"
	"github.com/weirnet/weir/pkg/workload"
)

// hashSet adds a set of a fixed size. The kernel would resize another one in the background,
// and a listing could miss elements meanwhile.
func (b *builder) hashSet(name string, key nftables.SetDatatype, elements []nftables.SetElement) nft.Exprs {
	return b.Set(&nftables.Set{Table: table, Name: name, KeyType: key, Size: uint32(len(elements))}, elements)
}

// addressSet adds the set NAME_ip or NAME_ip6 with the addresses of that family.
func (b *builder) addressSet(name string, f nft.Family, addresses []netip.Addr) nft.Exprs {
	return b.hashSet(name+"_"+f.Name, f.Type, f.Elements(addresses))
}

// readAddressSet returns the sorted addresses that addressSet has written. It finds none in what it cannot read.
func readAddressSet(ctx context.Context, name string) (addresses []netip.Addr) {
	_ = nft.With(ctx, func(c nft.Conn) error {
		for _, f := range nft.Families {
			elements, _ := c.Elements(table, name+"_"+f.Name)
			for _, e := range elements {
				if a, ok := netip.AddrFromSlice(e.Key); ok {
					addresses = append(addresses, a)
				}
			}
		}
		return nil
	})
	slices.SortFunc(addresses, netip.Addr.Compare)
	return addresses
}

// toAnyOf adds the set NAME_ip or NAME_ip6 with the ports of that family, and returns the match of a packet to one of them.
func (b *builder) toAnyOf(name string, f nft.Family, ports []workload.Frontend) nft.Exprs {
	const portOffset, portLength = 2, 2

	// The parts of a key lie in consecutive registers of 4 bytes.
	var elements []nftables.SetElement
	for _, p := range ports {
		if a := p.Addr.Addr(); a.BitLen() == f.Bits() {
			key := slices.Concat(a.AsSlice(), []byte{byte(p.Proto), 0, 0, 0}, netOrder.PutUint16(p.Addr.Port()), []byte{0, 0})
			elements = append(elements, nftables.SetElement{Key: key})
		}
	}
	afterAddress := unix.NFT_REG32_00 + f.Type.Bytes/4
	protocolAndPort := nft.Exprs{
		&expr.Meta{Register: afterAddress, Key: expr.MetaKeyL4PROTO},
		&expr.Payload{DestRegister: afterAddress + 1, Base: expr.PayloadBaseTransportHeader, Offset: portOffset, Len: portLength},
	}

	keyType := nftables.MustConcatSetType(f.Type, nftables.TypeInetProto, nftables.TypeInetService)
	return slices.Concat(destination(f), protocolAndPort, b.hashSet(name+"_"+f.Name, keyType, elements))
}

// tcpOrUDP adds a set for one rule. The kernel completes its name.
func (b *builder) tcpOrUDP() nft.Exprs {
	return b.Set(&nftables.Set{Table: table, Name: "__set%d", Anonymous: true, Constant: true, KeyType: nftables.TypeInetProto},
		[]nftables.SetElement{{Key: []byte{unix.IPPROTO_TCP}}, {Key: []byte{unix.IPPROTO_UDP}}})
}

// prefixSets adds the sets NAME_ip and NAME_ip6, and returns the lookups in them.
func (b *builder) prefixSets(name string, prefixes []netip.Prefix) map[nft.Family]nft.Exprs {
	return b.PrefixSets(table, name, prefixes)
}
