package neighbor

import (
	"bytes"
	"encoding/binary"
	"net"
	"net/netip"
	"slices"

	"github.com/mdlayher/ndp"
	"golang.org/x/sys/unix"
)

const (
	arpLength             = 28
	ipv6HeaderLength      = 40
	neighborSolicitation  = 135
	neighborAdvertisement = 136
)

// Offsets in an ARP packet, an IPv6 header and a neighbor solicitation.
const (
	arpSenderMAC = 8
	arpSenderIP  = 14
	arpTargetIP  = 24

	ipv6NextHeader = 6
	ipv6HopLimit   = 7
	ipv6Source     = 8

	ndpType   = 0
	ndpCode   = 1
	ndpTarget = 8
)

var (
	arpRequest   = []byte{0, 1, 8, 0, 6, 4, 0, 1} // Ethernet, IPv4, the lengths of their addresses, and the operation
	arpReply     = []byte{0, 1, 8, 0, 6, 4, 0, 2}
	broadcastMAC = net.HardwareAddr{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}
	allNodesMAC  = net.HardwareAddr{0x33, 0x33, 0, 0, 0, 1}
)

// question asks for the MAC of target.
type question struct {
	target, sender netip.Addr
	senderMAC      net.HardwareAddr
}

// message is a packet with the destination of its frame.
type message struct {
	to      net.HardwareAddr
	payload []byte
}

// parseQuestion reads an ARP request or a neighbor solicitation. Another node's announcement is no question.
func parseQuestion(b []byte, from net.HardwareAddr) (q question, ok bool) {
	if len(b) >= arpLength && bytes.HasPrefix(b, arpRequest) {
		q = question{
			target:    netip.AddrFrom4([4]byte(b[arpTargetIP:])),
			sender:    netip.AddrFrom4([4]byte(b[arpSenderIP:])),
			senderMAC: b[arpSenderMAC:arpSenderIP],
		}
		return q, q.target != q.sender
	}

	body := ndpBody(b, neighborSolicitation)
	if body == nil {
		return q, false
	}

	q = question{
		target:    netip.AddrFrom16([16]byte(body[ndpTarget:])),
		sender:    netip.AddrFrom16([16]byte(b[ipv6Source:])),
		senderMAC: from,
	}
	return q, !q.target.Is4In6() && !q.sender.Is4In6() && !q.sender.IsMulticast()
}

// claimedAddress returns the address that an ARP packet or a neighbor advertisement gives to its sender, or the zero value.
func claimedAddress(b []byte) netip.Addr {
	isARP := bytes.HasPrefix(b, arpRequest) || bytes.HasPrefix(b, arpReply)
	if isARP && len(b) >= arpLength {
		return netip.AddrFrom4([4]byte(b[arpSenderIP:]))
	}
	if body := ndpBody(b, neighborAdvertisement); body != nil {
		return netip.AddrFrom16([16]byte(body[ndpTarget:]))
	}
	return netip.Addr{}
}

// ndpBody returns the ICMPv6 message of a packet, or nil unless it has that type and comes from the link.
func ndpBody(b []byte, messageType byte) []byte {
	if len(b) < ipv6HeaderLength || b[0]>>4 != 6 || b[ipv6NextHeader] != unix.IPPROTO_ICMPV6 || b[ipv6HopLimit] != ndp.HopLimit {
		return nil
	}

	const withoutOptions = 24 // the frame has the sender's MAC too
	body := b[ipv6HeaderLength:]
	if len(body) < withoutOptions || body[ndpType] != messageType || body[ndpCode] != 0 {
		return nil
	}
	return body
}

// probeFor asks who has an address, without changing what any client knows about it.
func probeFor(a netip.Addr, own net.HardwareAddr) message {
	if a.Is4() {
		return message{broadcastMAC, slices.Concat(arpRequest, own, netip.IPv4Unspecified().AsSlice(), make([]byte, 6), a.AsSlice())}
	}

	// The reply to the unspecified address would go to all hosts, so the source is the link-local address of the MAC (EUI-64).
	source := netip.AddrFrom16([16]byte{0xfe, 0x80, 8: own[0] ^ 2, own[1], own[2], 0xff, 0xfe, own[3], own[4], own[5]})
	group, _ := ndp.SolicitedNodeMulticast(a) // it fails only for IPv4
	groupMAC := append(net.HardwareAddr{0x33, 0x33}, group.AsSlice()[12:]...)
	return message{groupMAC, ndpPacket(&ndp.NeighborSolicitation{
		TargetAddress: a,
		Options:       []ndp.Option{&ndp.LinkLayerAddress{Direction: ndp.Source, Addr: own}},
	}, source, group)}
}

func (q question) answer(own net.HardwareAddr) message {
	switch {
	case q.target.Is4():
		return message{q.senderMAC, slices.Concat(arpReply, own, q.target.AsSlice(), q.senderMAC, q.sender.AsSlice())}
	case q.sender.IsUnspecified(): // a host checks whether the address is free
		return announcements(q.target, own)[0]
	}
	return message{q.senderMAC, advertisement(q.target, q.sender, own)}
}

// announcements returns the unsolicited messages for an address. Some routers heed only one of the two forms of ARP.
func announcements(a netip.Addr, own net.HardwareAddr) []message {
	if a.Is6() {
		return []message{{allNodesMAC, advertisement(a, netip.IPv6LinkLocalAllNodes(), own)}}
	}
	return []message{
		{broadcastMAC, slices.Concat(arpRequest, own, a.AsSlice(), make([]byte, 6), a.AsSlice())},
		{broadcastMAC, slices.Concat(arpReply, own, a.AsSlice(), own, a.AsSlice())},
	}
}

func advertisement(target, to netip.Addr, own net.HardwareAddr) []byte {
	return ndpPacket(&ndp.NeighborAdvertisement{
		Solicited:     !to.IsMulticast(),
		Override:      true,
		TargetAddress: target,
		Options:       []ndp.Option{&ndp.LinkLayerAddress{Direction: ndp.Target, Addr: own}},
	}, target, to)
}

func ndpPacket(m ndp.Message, from, to netip.Addr) []byte {
	body, _ := ndp.MarshalMessageChecksum(m, from, to) // it fails only for IPv4

	header := []byte{6 << 4, 0, 0, 0} // the version, without traffic class and flow label
	header = binary.BigEndian.AppendUint16(header, uint16(len(body)))
	header = append(header, unix.IPPROTO_ICMPV6, ndp.HopLimit)
	return slices.Concat(header, from.AsSlice(), to.AsSlice(), body)
}
