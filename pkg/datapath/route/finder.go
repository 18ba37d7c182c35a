package route

import (
	"encoding/binary"
	"net/netip"
	"syscall"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// Finder asks the kernel which routes it would choose, and remembers the routes that it has found.
// The zero value is ready to use; close it after each series of questions.
type Finder struct {
	socket
	routers map[netip.Addr]netip.Addr
	devices map[markedEnds]int
}

type markedEnds struct {
	from, to netip.Addr
	mark     uint32
}

// NextHop returns the router to which the kernel sends packets for an address; it is invalid
// if the route names only a device. ok is false if there is no route.
func (f *Finder) NextHop(a netip.Addr) (router netip.Addr, ok bool) {
	if router, ok = f.routers[a]; ok {
		return router, true
	}

	attributes, ok := f.ask(questionFor(a, netip.Addr{}, 0))
	if !ok {
		return router, false
	}
	for _, attribute := range attributes {
		switch attribute.Attr.Type {
		case unix.RTA_GATEWAY:
			router, _ = netip.AddrFromSlice(attribute.Value)
		case unix.RTA_VIA: // an IPv4 route by an IPv6 router (RFC 5549)
			const familyBytes = 2
			router, _ = netip.AddrFromSlice(attribute.Value[familyBytes:])
		}
	}
	return remember(&f.routers, a, router.Unmap()), true
}

// PlainDevice returns the index of the device by which the node sends packets with these addresses
// and this mark. It returns 0 if there is no route, or if it has several next hops or an MTU of its own.
func (f *Finder) PlainDevice(from, to netip.Addr, mark uint32) (index int) {
	ends := markedEnds{from, to, mark}
	if known := f.devices[ends]; known != 0 {
		return known
	}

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
	return remember(&f.devices, ends, index)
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

// ask returns the attributes of the route, which are valid until the next call.
func (f *Finder) ask(question *nl.NetlinkRequest) (attributes []syscall.NetlinkRouteAttr, ok bool) {
	body, err := f.request(question)
	if err == nil {
		attributes, err = nl.ParseRouteAttr(body[unix.SizeofRtMsg:])
	}
	return attributes, err == nil
}

// remember adds an answer to a map that may be nil.
func remember[K comparable, V any](answers *map[K]V, question K, answer V) V {
	if *answers == nil {
		*answers = map[K]V{}
	}
	(*answers)[question] = answer
	return answer
}
