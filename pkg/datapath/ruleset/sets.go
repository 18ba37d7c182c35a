package ruleset

import (
	"net/netip"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/datapath/nft"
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

// tcpOrUDP adds a set for one rule. The kernel completes its name.
func (b *builder) tcpOrUDP() nft.Exprs {
	return b.Set(&nftables.Set{Table: table, Name: "__set%d", Anonymous: true, Constant: true, KeyType: nftables.TypeInetProto},
		[]nftables.SetElement{{Key: []byte{unix.IPPROTO_TCP}}, {Key: []byte{unix.IPPROTO_UDP}}})
}

// prefixSets adds the sets NAME_ip and NAME_ip6, and returns the lookups in them.
func (b *builder) prefixSets(name string, prefixes []netip.Prefix) map[nft.Family]nft.Exprs {
	return b.PrefixSets(table, name, prefixes)
}
