package route

import (
	"encoding/binary"
	"net/netip"
	"syscall"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// Finder asks the kernel which routes it would choose. An agent does so for every node, and the netlink library
// would make a socket and a large buffer for each question. The zero value is ready to use; close it afterwards.
type Finder struct {
	socket int
	buffer []byte // nil: the socket is not open
}

// Close frees the socket.
func (f *Finder) Close() {
	if f.buffer != nil {
		_ = unix.Close(f.socket) // nothing is left to write
		f.buffer = nil
	}
}

// NextHop returns the router to which the kernel sends packets for an address; it is invalid
// if the route names only a device. ok is false if there is no route.
func (f *Finder) NextHop(a netip.Addr) (router netip.Addr, ok bool) {
	attributes, ok := f.ask(questionFor(a, netip.Addr{}, 0))
	for _, attribute := range attributes {
		switch attribute.Attr.Type {
		case unix.RTA_GATEWAY:
			router, _ = netip.AddrFromSlice(attribute.Value)
		case unix.RTA_VIA: // an IPv4 route by an IPv6 router (RFC 5549)
			const familyBytes = 2
			router, _ = netip.AddrFromSlice(attribute.Value[familyBytes:])
		}
	}
	return router.Unmap(), ok
}

// PlainDevice returns the index of the device by which the node sends packets with these addresses
// and this mark. It returns 0 if there is no route, or if it has several next hops or an MTU of its own.
func (f *Finder) PlainDevice(from, to netip.Addr, mark uint32) (index int) {
	question := questionFor(to, from, unix.RTM_F_FIB_MATCH)
	question.AddData(nl.NewRtAttr(unix.RTA_MARK, nl.Uint32Attr(mark)))

	attributes, _ := f.ask(question)
	for _, attribute := range attributes {
		switch attribute.Attr.Type {
		case unix.RTA_OIF:
			index = int(binary.NativeEndian.Uint32(attribute.Value))
		case unix.RTA_METRICS:
			if metrics, err := nl.ParseRouteAttrAsMap(attribute.Value); err != nil || metrics[unix.RTAX_MTU].Value != nil {
				return 0
			}
		}
	}
	return index
}

// questionFor returns the request for the route to an address; from may be invalid.
func questionFor(to, from netip.Addr, flags uint32) *nl.NetlinkRequest {
	to = to.Unmap()
	header := &nl.RtMsg{RtMsg: unix.RtMsg{Family: unix.AF_INET, Dst_len: uint8(to.BitLen()), Src_len: uint8(from.BitLen()), Flags: flags}}
	if to.Is6() {
		header.Family = unix.AF_INET6
	}

	question := nl.NewNetlinkRequest(unix.RTM_GETROUTE, 0)
	question.AddData(header)
	question.AddData(nl.NewRtAttr(unix.RTA_DST, to.AsSlice()))
	if from.IsValid() {
		question.AddData(nl.NewRtAttr(unix.RTA_SRC, from.AsSlice()))
	}
	return question
}

// ask returns the attributes of the route, which are valid until the next call. It never waits,
// because the kernel has answered when the question is written.
func (f *Finder) ask(question *nl.NetlinkRequest) (attributes []syscall.NetlinkRouteAttr, ok bool) {
	var err error
	if f.buffer == nil {
		if f.socket, err = unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_ROUTE); err != nil {
			return nil, false
		}
		f.buffer = make([]byte, nl.RECEIVE_BUFFER_SIZE)
	}

	var length int
	if _, err = unix.Write(f.socket, question.Serialize()); err == nil {
		length, err = unix.Read(f.socket, f.buffer)
	}
	if err != nil {
		f.Close() // so that no later question gets this one's answer
		return nil, false
	}

	answers, err := syscall.ParseNetlinkMessage(f.buffer[:length])
	if err != nil || len(answers) == 0 || answers[0].Header.Type != unix.RTM_NEWROUTE {
		return nil, false
	}
	attributes, err = nl.ParseRouteAttr(answers[0].Data[unix.SizeofRtMsg:])
	return attributes, err == nil
}
