package nft

import (
	"net"
	"net/netip"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// register holds the loaded value, which the next expression masks, compares or looks up.
const register = unix.NFT_REG_1

// Exprs is a part of a rule.
type Exprs []expr.Any

// The verdicts.
var (
	Accept = Exprs{&expr.Verdict{Kind: expr.VerdictAccept}}
	Drop   = Exprs{&expr.Verdict{Kind: expr.VerdictDrop}}
)

// NoTrack keeps a packet from conntrack, and so from all translations.
var NoTrack = Exprs{&expr.Notrack{}}

// Meta loads a property of the packet.
func Meta(key expr.MetaKey) Exprs { return Exprs{&expr.Meta{Key: key, Register: register}} }

// Payload loads bytes of a header.
func Payload(base expr.PayloadBase, offset, length uint32) Exprs {
	return Exprs{&expr.Payload{DestRegister: register, Base: base, Offset: offset, Len: length}}
}

func (e Exprs) then(next expr.Any) Exprs { return append(e[:len(e):len(e)], next) }

// And masks the loaded value.
func (e Exprs) And(mask []byte) Exprs {
	return e.then(&expr.Bitwise{
		SourceRegister: register,
		DestRegister:   register,
		Len:            uint32(len(mask)),
		Mask:           mask,
		Xor:            make([]byte, len(mask)),
	})
}

// Replace gives some bits of a loaded mark a value, and keeps those of other programs.
func (e Exprs) Replace(bits, value uint32) Exprs {
	return e.then(&expr.Bitwise{
		SourceRegister: register,
		DestRegister:   register,
		Len:            4,
		Mask:           binaryutil.NativeEndian.PutUint32(^bits),
		Xor:            binaryutil.NativeEndian.PutUint32(value),
	})
}

// StoreMark makes the loaded value the packet's mark.
func (e Exprs) StoreMark() Exprs {
	return e.then(&expr.Meta{Key: expr.MetaKeyMARK, SourceRegister: true, Register: register})
}

// SetMark gives some bits of the packet's mark a value.
func SetMark(bits, value uint32) Exprs {
	return Meta(expr.MetaKeyMARK).Replace(bits, value).StoreMark()
}

// Is matches if the loaded value begins with these bytes.
func (e Exprs) Is(value ...byte) Exprs {
	return e.then(&expr.Cmp{Op: expr.CmpOpEq, Register: register, Data: value})
}

// IsNot is the opposite of Is.
func (e Exprs) IsNot(value ...byte) Exprs {
	return e.then(&expr.Cmp{Op: expr.CmpOpNeq, Register: register, Data: value})
}

// Missing is the opposite of the lookup that Batch.Set has returned.
func (e Exprs) Missing() Exprs {
	lookup := *e[0].(*expr.Lookup)
	lookup.Invert = true
	return Exprs{&lookup}
}

// IsName matches the whole name of a link.
func (e Exprs) IsName(name string) Exprs {
	padded := make([]byte, unix.IFNAMSIZ)
	copy(padded, name)
	return e.Is(padded...)
}

// In matches if the loaded address is in a prefix.
func (e Exprs) In(p netip.Prefix) Exprs {
	if !p.IsSingleIP() {
		e = e.And(net.CIDRMask(p.Bits(), p.Addr().BitLen()))
	}
	return e.Is(p.Masked().Addr().AsSlice()...)
}

// Family describes a version of IP.
type Family struct {
	Name                string // nft's
	Proto               nftables.TableFamily
	Type                nftables.SetDatatype // of an address
	Source, Destination uint32               // offsets in the header
}

// Families are IPv4 and IPv6.
var Families = []Family{
	{Name: "ip", Proto: nftables.TableFamilyIPv4, Type: nftables.TypeIPAddr, Source: 12, Destination: 16},
	{Name: "ip6", Proto: nftables.TableFamilyIPv6, Type: nftables.TypeIP6Addr, Source: 8, Destination: 24},
}

// FamilyOf returns the family of an address.
func FamilyOf(a netip.Addr) Family {
	if a.Is4() {
		return Families[0]
	}
	return Families[1]
}

// Bits is the length of an address.
func (f Family) Bits() int { return int(f.Type.Bytes) * 8 }

// Address loads the address at Source or Destination. In a table for both families, it ends the
// rule for packets of the other one.
func (f Family) Address(t *nftables.Table, offset uint32) (e Exprs) {
	if t.Family != f.Proto {
		e = Meta(expr.MetaKeyNFPROTO).Is(byte(f.Proto))
	}
	return append(e, Payload(expr.PayloadBaseNetworkHeader, offset, f.Type.Bytes)...)
}

// KeepSource is a translation that changes nothing. Netfilter asks no later chain for another one.
func (f Family) KeepSource(t *nftables.Table) Exprs {
	return f.Address(t, f.Source).then(&expr.NAT{Type: expr.NATTypeSourceNAT, Family: uint32(f.Proto), RegAddrMin: register})
}
