package nfct

import (
	"encoding/binary"
	"net/netip"

	"github.com/mdlayher/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// Constants of linux/netfilter/nfnetlink_conntrack.h and its neighbours that package nl lacks.
const (
	attrSourceNAT      = 6
	attrDestinationNAT = 13
	attrNATMinIPv4     = 1
	attrNATProto       = 3
	attrNATMinIPv6     = 4
	attrNATMinPort     = 1
	attrNATMaxPort     = 2

	statusSeenReply = 1 << 1
	statusAssured   = 1 << 2
	statusConfirmed = 1 << 3

	tcpSACKPermitted = 0x02
	tcpLiberal       = 0x08 // windows are not checked
)

// Tuple is one direction of a connection.
type Tuple struct {
	Protocol uint8
	From, To netip.AddrPort
}

// Reversed returns the tuple of the other direction.
func (t Tuple) Reversed() Tuple { return Tuple{t.Protocol, t.To, t.From} }

// WithDestination returns the tuple after a translation of its destination.
func (t Tuple) WithDestination(to netip.AddrPort) Tuple { return Tuple{t.Protocol, t.From, to} }

// Entry is a connection. Both tuples are those of packets before their translation.
type Entry struct {
	Original, Reply Tuple
	Answered        bool
	Closing         bool // a TCP connection that at least one end has closed
	Closed          bool // a TCP connection that has ended
	Midstream       bool // the TCP handshake was not seen, so Original may be the server's direction
	Mark            uint32
	Timeout         uint32 // seconds

	protocolState []byte
}

// Translated reports whether netfilter changes an address or port.
func (e Entry) Translated() bool { return e.Reply != e.Original.Reversed() }

// attributes are one level of a message. They are read in place, because a busy node has some 100,000 entries.
type attributes []byte

// get returns the value of an attribute; nil: there is none.
func (a attributes) get(kind uint16) attributes {
	for len(a) >= unix.NLA_HDRLEN {
		const kindOffset = 2 // in struct nlattr, after the length
		size := int(binary.NativeEndian.Uint16(a))
		if size < unix.NLA_HDRLEN || size > len(a) {
			break
		}
		if binary.NativeEndian.Uint16(a[kindOffset:])&nl.NLA_TYPE_MASK == kind {
			return a[unix.NLA_HDRLEN:size]
		}

		padded := (size + unix.NLA_ALIGNTO - 1) &^ (unix.NLA_ALIGNTO - 1)
		a = a[min(len(a), padded):]
	}
	return nil
}

// number reads a big-endian integer of any size.
func number(data []byte) (n uint32) {
	for _, b := range data {
		n = n<<8 | uint32(b)
	}
	return n
}

func decodeEntry(m netlink.Message) Entry {
	attrs := attributes(m.Data[nl.SizeofNfgenmsg:])
	tcp := attrs.get(nl.CTA_PROTOINFO).get(nl.CTA_PROTOINFO_TCP)
	state := number(tcp.get(nl.CTA_PROTOINFO_TCP_STATE))
	return Entry{
		Original:  decodeTuple(attrs.get(nl.CTA_TUPLE_ORIG)),
		Reply:     decodeTuple(attrs.get(nl.CTA_TUPLE_REPLY)),
		Answered:  number(attrs.get(nl.CTA_STATUS))&statusSeenReply != 0,
		Closing:   state >= nl.TCP_CONNTRACK_FIN_WAIT && state <= nl.TCP_CONNTRACK_CLOSE,
		Closed:    state == nl.TCP_CONNTRACK_TIME_WAIT || state == nl.TCP_CONNTRACK_CLOSE,
		Midstream: number(tcp.get(nl.CTA_PROTOINFO_TCP_FLAGS_ORIGINAL))>>8&tcpLiberal != 0,
		Mark:      number(attrs.get(nl.CTA_MARK)),
		Timeout:   number(attrs.get(nl.CTA_TIMEOUT)),

		protocolState: attrs.get(nl.CTA_PROTOINFO),
	}
}

func decodeTuple(attrs attributes) Tuple {
	ip, proto := attrs.get(nl.CTA_TUPLE_IP), attrs.get(nl.CTA_TUPLE_PROTO)
	end := func(v4, v6, port uint16) netip.AddrPort {
		addr, ok := netip.AddrFromSlice(ip.get(v4))
		if !ok {
			addr, _ = netip.AddrFromSlice(ip.get(v6))
		}
		return netip.AddrPortFrom(addr, uint16(number(proto.get(port))))
	}

	return Tuple{
		Protocol: uint8(number(proto.get(nl.CTA_PROTO_NUM))),
		From:     end(nl.CTA_IP_V4_SRC, nl.CTA_IP_V6_SRC, nl.CTA_PROTO_SRC_PORT),
		To:       end(nl.CTA_IP_V4_DST, nl.CTA_IP_V6_DST, nl.CTA_PROTO_DST_PORT),
	}
}

func nested(kind int, children ...*nl.RtAttr) *nl.RtAttr {
	parent := nl.NewRtAttr(kind|unix.NLA_F_NESTED, nil)
	for _, child := range children {
		parent.AddChild(child)
	}
	return parent
}

func addrAttr(v4, v6 int, end netip.AddrPort) *nl.RtAttr {
	if end.Addr().Is4() {
		return nl.NewRtAttr(v4, end.Addr().AsSlice())
	}
	return nl.NewRtAttr(v6, end.Addr().AsSlice())
}

func portAttr(kind int, end netip.AddrPort) *nl.RtAttr {
	return nl.NewRtAttr(kind, binary.BigEndian.AppendUint16(nil, end.Port()))
}

func (t Tuple) encode(kind int) *nl.RtAttr {
	addrs := nested(nl.CTA_TUPLE_IP,
		addrAttr(nl.CTA_IP_V4_SRC, nl.CTA_IP_V6_SRC, t.From),
		addrAttr(nl.CTA_IP_V4_DST, nl.CTA_IP_V6_DST, t.To))
	ports := nested(nl.CTA_TUPLE_PROTO,
		nl.NewRtAttr(nl.CTA_PROTO_NUM, []byte{t.Protocol}),
		portAttr(nl.CTA_PROTO_SRC_PORT, t.From),
		portAttr(nl.CTA_PROTO_DST_PORT, t.To))
	return nested(kind, addrs, ports)
}

func natAttr(kind int, to netip.AddrPort) *nl.RtAttr {
	ports := nested(attrNATProto, portAttr(attrNATMinPort, to), portAttr(attrNATMaxPort, to))
	return nested(kind, addrAttr(attrNATMinIPv4, attrNATMinIPv6, to), ports)
}

// encode returns the attributes of an established entry, without its original tuple. The kernel
// translates only if it has derived the reply tuple itself, from the NAT attributes.
func (e Entry) encode() []*nl.RtAttr {
	attrs := []*nl.RtAttr{
		e.Original.Reversed().encode(nl.CTA_TUPLE_REPLY),
		natAttr(attrDestinationNAT, e.Reply.From),
		natAttr(attrSourceNAT, e.Reply.To),
		nl.NewRtAttr(nl.CTA_STATUS, nl.BEUint32Attr(statusSeenReply|statusAssured|statusConfirmed)),
		nl.NewRtAttr(nl.CTA_TIMEOUT, nl.BEUint32Attr(e.Timeout)),
		nl.NewRtAttr(nl.CTA_MARK, nl.BEUint32Attr(e.Mark)),
	}

	if e.Original.Protocol == unix.IPPROTO_TCP {
		flagsAndMask := []byte{tcpLiberal | tcpSACKPermitted, tcpLiberal | tcpSACKPermitted}
		return append(attrs, nested(nl.CTA_PROTOINFO, nested(nl.CTA_PROTOINFO_TCP,
			nl.NewRtAttr(nl.CTA_PROTOINFO_TCP_STATE, []byte{nl.TCP_CONNTRACK_ESTABLISHED}),
			nl.NewRtAttr(nl.CTA_PROTOINFO_TCP_FLAGS_ORIGINAL, flagsAndMask),
			nl.NewRtAttr(nl.CTA_PROTOINFO_TCP_FLAGS_REPLY, flagsAndMask))))
	}
	if e.protocolState != nil { // the tags of SCTP
		return append(attrs, nl.NewRtAttr(nl.CTA_PROTOINFO|unix.NLA_F_NESTED, e.protocolState))
	}
	return attrs
}
