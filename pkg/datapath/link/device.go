package link

import (
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/datapath/nldump"
)

// Device is a network device of the node.
type Device struct {
	Name     string
	Index    int
	Ethernet bool // it finds its neighbours by ARP or neighbour discovery
	L3       bool // its frames begin with the IP header, as those of WireGuard and tun do
}

// Address is an address of the node.
type Address struct {
	Device  Device
	Addr    netip.Addr
	Network netip.Prefix // the addresses that are reached without a router
}

// Addresses returns the node's global unicast addresses, except those of the loopback
// device.
func Addresses() ([]Address, error) {
	addrs, err := nldump.Addrs(nil, netlink.FAMILY_ALL)
	if err != nil {
		return nil, fmt.Errorf("list the node's addresses: %w", err)
	}
	var out []Address
	links := map[int]netlink.Link{}
	for _, a := range addrs {
		if a.IPNet == nil || !a.IP.IsGlobalUnicast() {
			continue
		}
		if links[a.LinkIndex] == nil {
			l, err := netlink.LinkByIndex(a.LinkIndex)
			if nldump.IsLinkGone(err) {
				continue
			}
			if err != nil {
				return nil, fmt.Errorf("find the device of address %s: %w", a.IP, err)
			}
			links[a.LinkIndex] = l
		}
		l, network := links[a.LinkIndex].Attrs(), a.IPNet
		if a.Peer != nil { // of a point-to-point link
			network = a.Peer
		}
		if bits, _ := network.Mask.Size(); l.Flags&net.FlagLoopback == 0 {
			out = append(out, Address{deviceOf(l), addrOf(a.IP), netip.PrefixFrom(addrOf(network.IP), bits).Masked()})
		}
	}
	return out, nil
}

// LoopbackAddresses returns the global unicast addresses of the loopback device.
func LoopbackAddresses() (out []netip.Addr, _ error) {
	lo := &netlink.Device{LinkAttrs: netlink.LinkAttrs{Index: 1}} // in every namespace
	addrs, err := nldump.Addrs(lo, netlink.FAMILY_ALL)
	if err != nil {
		return nil, fmt.Errorf("list the addresses of the loopback device: %w", err)
	}
	for _, a := range addrs {
		if a.IPNet != nil && a.IP.IsGlobalUnicast() {
			out = append(out, addrOf(a.IP))
		}
	}
	return out, nil
}

func deviceOf(l *netlink.LinkAttrs) Device {
	return Device{
		Name: l.Name, Index: l.Index, Ethernet: l.EncapType == "ether" && l.RawFlags&unix.IFF_NOARP == 0,
		L3: slices.Contains([]string{"none", "ppp", "ipip", "sit", "tunnel6"}, l.EncapType),
	}
}

// FindDevice returns the device with a name; false: there is none, or it cannot be read.
func FindDevice(name string) (Device, bool) {
	l, err := netlink.LinkByName(name)
	if err != nil {
		return Device{}, false
	}
	return deviceOf(l.Attrs()), true
}

// LeastMTU returns the least MTU of the named devices in bytes, or 0 if none of them exists.
func LeastMTU(names []string) (least int, err error) {
	for _, name := range names {
		l, err := netlink.LinkByName(name)
		if nldump.IsLinkGone(err) {
			continue
		}
		if err != nil {
			return 0, fmt.Errorf("read the MTU of device %s: %w", name, err)
		}
		if mtu := l.Attrs().MTU; least == 0 || mtu < least {
			least = mtu
		}
	}
	return least, nil
}

func addrOf(ip net.IP) netip.Addr {
	a, _ := netip.AddrFromSlice(ip)
	return a.Unmap()
}
