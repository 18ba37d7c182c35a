package kernel

import (
	"net/netip"
	"slices"

	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/datapath/link"
	"github.com/weirnet/weir/pkg/datapath/nft"
	"github.com/weirnet/weir/pkg/datapath/tunnel"
	"github.com/weirnet/weir/pkg/types"
)

// Values of the bits that Weir uses in the mark of a packet. With any value, it misses its pod's routing rule.
const (
	markMask     = tunnel.MarkMask
	markBypassed = 0x07000000 // MARK_BYPASSED in bpf/bpf_outside.c
	markExempt   = 0x08000000 // it follows the main table
	markReturn   = 0x0a000000 // a reply goes back to the node of its pod
)

// Values of the same bits in the mark of a connection.
const (
	ofLocalPod  = 0x08000000
	ofRemotePod = 0x0a000000 // on its gateway
)

const statusSourceNAT = 1 << 4 // IPS_SRC_NAT

var (
	hostOrder = binaryutil.NativeEndian
	netOrder  = binaryutil.BigEndian

	fromDevice    = nft.Meta(expr.MetaKeyIIFNAME).IsName(Device)
	notFromDevice = nft.Meta(expr.MetaKeyIIFNAME).IsNot([]byte(Device + "\x00")...)
	intoDevice    = nft.Meta(expr.MetaKeyOIFNAME).IsName(Device)
	notToPod      = nft.Meta(expr.MetaKeyOIFNAME).IsNot([]byte(link.HostPrefix)...)
	notToLoopback = nft.Meta(expr.MetaKeyOIFNAME).IsNot([]byte("lo\x00")...)

	// A packet that conntrack calls invalid has no direction.
	isOriginal = conntrack(expr.CtKeyDIRECTION).Is(0)
	isReply    = conntrack(expr.CtKeyDIRECTION).Is(1)

	hasNewSource = conntrack(expr.CtKeySTATUS).And(hostOrder.PutUint32(statusSourceNAT)).IsNot(0, 0, 0, 0)

	count = nft.Exprs{&expr.Counter{}}
	drop  = slices.Concat(count, nft.Drop)

	// makeUnicast lets the kernel forward a packet in spite of its MAC.
	makeUnicast = nft.Exprs{
		&expr.Immediate{Register: 1, Data: []byte{unix.PACKET_HOST}},
		&expr.Meta{Key: expr.MetaKeyPKTTYPE, SourceRegister: true, Register: 1},
	}
)

func source(f nft.Family) nft.Exprs      { return f.Address(table, f.Source) }
func destination(f nft.Family) nft.Exprs { return f.Address(table, f.Destination) }
func inFamily(f nft.Family) nft.Exprs    { return nft.Meta(expr.MetaKeyNFPROTO).Is(byte(f.Proto)) }

func conntrack(key expr.CtKey) nft.Exprs { return nft.Exprs{&expr.Ct{Key: key, Register: 1}} }

// The keys of a connection's addresses, by their length.
var (
	sourceKeys      = map[int]expr.CtKey{32: 19, 128: 21} // NFT_CT_SRC_IP and NFT_CT_SRC_IP6
	destinationKeys = map[int]expr.CtKey{32: 20, 128: 22} // NFT_CT_DST_IP and NFT_CT_DST_IP6
)

const (
	originalDirection = 0
	replyDirection    = 1
)

func connectionAddress(f nft.Family, keys map[int]expr.CtKey, direction uint32) nft.Exprs {
	return append(inFamily(f), nft.DirectedCt{Ct: &expr.Ct{Key: keys[f.Bits()], Register: 1, Direction: direction}})
}

// originalSource loads the source of a connection before its translation.
func originalSource(f nft.Family) nft.Exprs {
	return connectionAddress(f, sourceKeys, originalDirection)
}

// translatedSource loads the source of a connection after its translation, to which the replies go.
func translatedSource(f nft.Family) nft.Exprs {
	return connectionAddress(f, destinationKeys, replyDirection)
}

// replySource loads the destination of a connection after its translation, from which the replies come.
func replySource(f nft.Family) nft.Exprs { return connectionAddress(f, sourceKeys, replyDirection) }

// destinationMAC is only for packets from the device. It does not ask whether that is Ethernet: after the routing, newer
// kernels deny it for a packet that leaves by WireGuard or tun.
var destinationMAC = nft.Payload(expr.PayloadBaseLLHeader, 0, 6)

func toMAC(mac types.MAC) nft.Exprs { return destinationMAC.Is(mac[:]...) }

func toUDPPort(port uint16) nft.Exprs {
	const offset, length = 2, 2
	return slices.Concat(
		nft.Meta(expr.MetaKeyL4PROTO).Is(unix.IPPROTO_UDP),
		nft.Payload(expr.PayloadBaseTransportHeader, offset, length).Is(netOrder.PutUint16(port)...))
}

// leavesBy matches every device if the name is empty.
func leavesBy(name string) nft.Exprs {
	if name == "" {
		return nil
	}
	return nft.Meta(expr.MetaKeyOIFNAME).IsName(name)
}

func hasMark(value uint32) nft.Exprs {
	return nft.Meta(expr.MetaKeyMARK).And(hostOrder.PutUint32(markMask)).Is(hostOrder.PutUint32(value)...)
}

func hasConnectionMark(value uint32) nft.Exprs {
	return conntrack(expr.CtKeyMARK).And(hostOrder.PutUint32(markMask)).Is(hostOrder.PutUint32(value)...)
}

func setMark(value uint32) nft.Exprs { return nft.SetMark(markMask, value) }

// setWholeMark clears the bits of other programs, which are not meant for the outer packet.
func setWholeMark(value uint32) nft.Exprs {
	return nft.Exprs{&expr.Immediate{Register: 1, Data: hostOrder.PutUint32(value)}}.StoreMark()
}

func setConnectionMark(value uint32) nft.Exprs {
	return append(conntrack(expr.CtKeyMARK).Replace(markMask, value), &expr.Ct{Key: expr.CtKeyMARK, SourceRegister: true, Register: 1})
}

// setZone gives the connections of each MAC a zone of their own. A gateway does not learn that a pod
// has got another address, and would keep the former translation of a UDP flow. Replies have no zone.
func setZone(mac types.MAC) nft.Exprs {
	const nonZero = 0x8000
	return nft.Exprs{
		&expr.Immediate{Register: 1, Data: hostOrder.PutUint16(nonZero | netOrder.Uint16(mac[4:]))},
		nft.DirectedCt{Ct: &expr.Ct{Key: expr.CtKeyZONE, SourceRegister: true, Register: 1}},
	}
}

// setSource keeps the port if it is free.
func setSource(a netip.Addr) nft.Exprs {
	return nft.Exprs{
		&expr.Immediate{Register: 1, Data: a.AsSlice()},
		&expr.NAT{Type: expr.NATTypeSourceNAT, Family: uint32(nft.FamilyOf(a).Proto), RegAddrMin: 1},
	}
}

// setSourceAndPort is setSource for the source ports that a mapping covers.
func setSourceAndPort(a netip.Addr, protocol byte, ports nft.PortMapping) nft.Exprs {
	return slices.Concat(
		nft.Meta(expr.MetaKeyL4PROTO).Is(protocol),
		ports.From.HasSource(),
		nft.Exprs{&expr.Immediate{Register: 1, Data: a.AsSlice()}},
		ports.To.Load(2),
		nft.Exprs{&expr.NAT{Type: expr.NATTypeSourceNAT, Family: uint32(nft.FamilyOf(a).Proto), RegAddrMin: 1, RegProtoMin: 2, RegProtoMax: 3}})
}

// isSYN matches both segments that open a connection.
func isSYN() nft.Exprs {
	const flagsOffset, syn = 13, 0x02
	return slices.Concat(
		nft.Meta(expr.MetaKeyL4PROTO).Is(unix.IPPROTO_TCP),
		nft.Payload(expr.PayloadBaseTransportHeader, flagsOffset, 1).And([]byte{syn}).IsNot(0))
}

// lowerMSS makes the segments of a family fit into an MTU.
func lowerMSS(f nft.Family, mtu int) nft.Exprs {
	const optionMSS, tcpHeader = 2, 20
	ipHeader := map[int]int{32: 20, 128: 40}[f.Bits()]
	return append(inFamily(f),
		&expr.Immediate{Register: 1, Data: netOrder.PutUint16(uint16(mtu - ipHeader - tcpHeader))},
		&expr.Exthdr{Op: expr.ExthdrOpTcpopt, SourceRegister: 1, Type: optionMSS, Offset: 2, Len: 2})
}
