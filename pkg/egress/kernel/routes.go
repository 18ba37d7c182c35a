package kernel

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/datapath/route"
)

// This file speaks netlink itself, because vishvananda/netlink neither writes nor reads "encap ip".

const (
	deviceMetric      = 1
	unreachableMetric = 2

	vni            = 1
	requestTimeout = 20 * time.Second
)

// Attributes of linux/lwtunnel.h. They have the same numbers in both families.
const (
	encapID          = 1
	encapDestination = 2
	encapSource      = 3
)

// Offsets in struct rtmsg.
const (
	atFamily   = 0
	atBits     = 1
	atProtocol = 5
	atType     = 7
	atFlags    = 8
)

// routeKey identifies a route.
type routeKey struct {
	table  int
	prefix netip.Prefix
	metric uint32
}

// target says where a route leads; zero: it is unreachable.
type target struct {
	device  int
	nextHop netip.Addr
	path    Path
}

// routeSocket reads and writes the routes of the egress gateway.
type routeSocket struct{ *netlink.Conn }

func withRoutes(use func(routeSocket) error) error {
	// With a strict socket the kernel leaves the routes of other protocols out of a dump.
	c, err := netlink.Dial(unix.NETLINK_ROUTE, &netlink.Config{Strict: true, MessageBufferSize: 32 << 10})
	if err != nil {
		return fmt.Errorf("open a netlink socket for routes: %w", err)
	}
	defer func() { _ = c.Close() }()

	if err := c.SetDeadline(time.Now().Add(requestTimeout)); err != nil {
		return err
	}
	return use(routeSocket{c})
}

func routeMessage(kind netlink.HeaderType, flags netlink.HeaderFlags, family byte) netlink.Message {
	data := make([]byte, unix.SizeofRtMsg)
	data[atFamily] = family
	data[atProtocol] = route.Protocol
	return netlink.Message{Header: netlink.Header{Type: kind, Flags: netlink.Request | flags}, Data: data}
}

func familyOf(a netip.Addr) byte {
	if a.Is4() {
		return unix.AF_INET
	}
	return unix.AF_INET6
}

// put adds or replaces a route.
func (s routeSocket) put(key routeKey, to target) error {
	m := routeMessage(unix.RTM_NEWROUTE, netlink.Acknowledge|netlink.Create|netlink.Replace, familyOf(key.prefix.Addr()))
	m.Data[atType] = unix.RTN_UNREACHABLE
	attrs := netlink.NewAttributeEncoder()

	if to != (target{}) {
		m.Data[atType] = unix.RTN_UNICAST
		if to.nextHop.Is4() || to.nextHop.IsGlobalUnicast() {
			binary.NativeEndian.PutUint32(m.Data[atFlags:], unix.RTNH_F_ONLINK)
		}
		attrs.Uint32(unix.RTA_OIF, uint32(to.device))
	}
	if to.nextHop.IsValid() {
		attrs.Bytes(unix.RTA_GATEWAY, to.nextHop.AsSlice())
	}
	if to.path.Remote.IsValid() {
		to.path.encode(attrs)
	}

	if err := s.send(m, key, attrs); err != nil {
		return fmt.Errorf("write the route to %s in table %d: %w", key.prefix, key.table, err)
	}
	return nil
}

func (p Path) encode(attrs *netlink.AttributeEncoder) {
	kind := uint16(unix.LWTUNNEL_ENCAP_IP)
	if p.Remote.Is6() {
		kind = unix.LWTUNNEL_ENCAP_IP6
	}

	attrs.Uint16(unix.RTA_ENCAP_TYPE, kind)
	attrs.Nested(unix.RTA_ENCAP, func(encap *netlink.AttributeEncoder) error {
		encap.Bytes(encapID, binary.BigEndian.AppendUint64(nil, vni))
		encap.Bytes(encapDestination, p.Remote.AsSlice())
		encap.Bytes(encapSource, p.Local.AsSlice())
		if p.Remote.Is6() { // receivers drop UDP over IPv6 without a checksum
			const encapFlags, withChecksum = 6, 1
			encap.Bytes(encapFlags, binary.BigEndian.AppendUint16(nil, withChecksum))
		}
		return nil
	})
}

// remove accepts that the route is gone.
func (s routeSocket) remove(key routeKey) error {
	m := routeMessage(unix.RTM_DELROUTE, netlink.Acknowledge, familyOf(key.prefix.Addr()))
	if err := s.send(m, key, netlink.NewAttributeEncoder()); err != nil && !errors.Is(err, unix.ESRCH) {
		return fmt.Errorf("remove the route to %s from table %d: %w", key.prefix, key.table, err)
	}
	return nil
}

func (s routeSocket) send(m netlink.Message, key routeKey, attrs *netlink.AttributeEncoder) error {
	attrs.Uint32(unix.RTA_TABLE, uint32(key.table))
	attrs.Bytes(unix.RTA_DST, key.prefix.Addr().AsSlice())
	attrs.Uint32(unix.RTA_PRIORITY, key.metric)
	encoded, err := attrs.Encode()
	if err != nil {
		return err
	}

	m.Data[atBits] = byte(key.prefix.Bits())
	m.Data = append(m.Data, encoded...)
	_, err = s.Execute(m)
	return err
}

// readRoutes returns those in all tables of the egress gateway.
func readRoutes() (map[routeKey]target, error) {
	routes := map[routeKey]target{}
	err := withRoutes(func(s routeSocket) error {
		for _, family := range []byte{unix.AF_INET, unix.AF_INET6} {
			messages, err := s.Execute(routeMessage(unix.RTM_GETROUTE, netlink.Dump, family))
			if err != nil {
				return err
			}
			for _, m := range messages {
				if key, to := decodeRoute(m.Data); key.table >= returnTable {
					routes[key] = to
				}
			}
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("list the routes: %w", err)
	}
	return routes, nil
}

func decodeRoute(data []byte) (key routeKey, to target) {
	destination := netip.IPv4Unspecified()
	if data[atFamily] == unix.AF_INET6 {
		destination = netip.IPv6Unspecified()
	}

	attrs, _ := netlink.UnmarshalAttributes(data[unix.SizeofRtMsg:]) // none after an error
	for _, a := range attrs {
		switch a.Type &^ netlink.Nested {
		case unix.RTA_TABLE:
			key.table = int(binary.NativeEndian.Uint32(a.Data))
		case unix.RTA_PRIORITY:
			key.metric = binary.NativeEndian.Uint32(a.Data)
		case unix.RTA_DST:
			destination = addrOf(a.Data)
		case unix.RTA_OIF:
			to.device = int(binary.NativeEndian.Uint32(a.Data))
		case unix.RTA_GATEWAY:
			to.nextHop = addrOf(a.Data)
		case unix.RTA_ENCAP:
			to.path = decodePath(a.Data)
		}
	}

	key.prefix = netip.PrefixFrom(destination, int(data[atBits]))
	if data[atType] == unix.RTN_UNREACHABLE { // IPv6 names the loopback device
		return key, target{}
	}
	return key, to
}

func decodePath(data []byte) (p Path) {
	attrs, _ := netlink.UnmarshalAttributes(data) // none after an error
	for _, a := range attrs {
		switch a.Type {
		case encapDestination:
			p.Remote = addrOf(a.Data)
		case encapSource:
			p.Local = addrOf(a.Data)
		}
	}
	return p
}

func addrOf(data []byte) netip.Addr {
	a, _ := netip.AddrFromSlice(data)
	return a
}
