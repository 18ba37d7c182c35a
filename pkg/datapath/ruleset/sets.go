package ruleset

import (
	"net/netip"

	"github.com/google/nftables"
	"go4.org/netipx"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/internal/linux/nft"
)

// hashSet adds a set of a fixed size. The kernel would resize another one in the background,
// and a listing could miss elements meanwhile.
func (b *builder) hashSet(name string, key nftables.SetDatatype, elements []nftables.SetElement) nft.Exprs {
	return b.Set(&nftables.Set{Table: table, Name: name, KeyType: key, Size: uint32(len(elements))}, elements)
}

// addressSet adds the set NAME_ip or NAME_ip6 with the addresses of that family.
func (b *builder) addressSet(name string, f nft.Family, addresses []netip.Addr) nft.Exprs {
	var elements []nftables.SetElement
	for _, a := range addresses {
		if a.BitLen() == f.Bits() {
			elements = append(elements, nftables.SetElement{Key: a.AsSlice()})
		}
	}
	return b.hashSet(name+"_"+f.Name, f.Type, elements)
}

// tcpOrUDP adds a set for one rule. The kernel completes its name.
func (b *builder) tcpOrUDP() nft.Exprs {
	return b.Set(&nftables.Set{Table: table, Name: "__set%d", Anonymous: true, Constant: true, KeyType: nftables.TypeInetProto},
		[]nftables.SetElement{{Key: []byte{unix.IPPROTO_TCP}}, {Key: []byte{unix.IPPROTO_UDP}}})
}

// prefixSets adds the sets NAME_ip and NAME_ip6, and returns the lookups in them.
func (b *builder) prefixSets(name string, prefixes []netip.Prefix) map[nft.Family]nft.Exprs {
	var union netipx.IPSetBuilder // the kernel refuses intervals that overlap
	for _, p := range prefixes {
		union.AddPrefix(p)
	}
	merged, _ := union.IPSet() // it leaves invalid prefixes out
	elements := map[nft.Family][]nftables.SetElement{}
	for _, r := range merged.Ranges() {
		f := nft.FamilyOf(r.From())
		elements[f] = append(elements[f], nftables.SetElement{Key: r.From().AsSlice()})
		if end := r.To().Next(); end.IsValid() {
			elements[f] = append(elements[f], nftables.SetElement{Key: end.AsSlice(), IntervalEnd: true})
		}
	}
	lookups := map[nft.Family]nft.Exprs{}
	for _, f := range nft.Families {
		lookups[f] = b.Set(&nftables.Set{Table: table, Name: name + "_" + f.Name, KeyType: f.Type, Interval: true, AutoMerge: true}, elements[f])
	}
	return lookups
}
