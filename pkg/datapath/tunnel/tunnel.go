package tunnel

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"go4.org/netipx"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/datapath/nldump"
	"github.com/weirnet/weir/pkg/datapath/route"
	"github.com/weirnet/weir/pkg/types"
)

// Name is the name of the device.
const Name = "weir_vxlan"

// Packets of the device have Mark in the bits MarkMask of their mark.
const (
	Mark     = 0x05000000
	MarkMask = 0x0f000000
)

// Overhead returns the bytes that the tunnel adds to a packet.
func Overhead(outerIPv6 bool) int {
	if outerIPv6 {
		return 70
	}
	return 50
}

// mac is the MAC of the device on every node.
func mac() net.HardwareAddr { return net.HardwareAddr{0x02, 0x57, 0x45, 0x49, 0x52, 0x02} }

// NeighbourMAC is the source MAC of all inner frames. The kernel drops frames that come from the
// device's own.
func NeighbourMAC() types.MAC { return types.MAC{0x02, 0x57, 0x45, 0x49, 0x52, 0x03} }

// Device is the device as Find or Ensure saw it.
type Device struct{ link *netlink.Vxlan }

// Index returns the number of the device.
func (d *Device) Index() int { return d.link.Index }

// Received returns how many packets had arrived through the tunnel. d may be nil.
func (d *Device) Received() uint64 {
	if d == nil {
		return 0
	}
	return d.link.Statistics.RxPackets
}

// Find returns the device, or nil if there is none.
func Find() (*Device, error) {
	l, err := netlink.LinkByName(Name)
	if nldump.IsLinkGone(err) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("look for the device %s: %w", Name, err)
	}
	if v, ok := l.(*netlink.Vxlan); ok && v.FlowBased {
		return &Device{v}, nil
	}
	return nil, nil
}

// Ensure returns the device for a UDP port. made reports whether it is new.
func Ensure(port uint16) (d *Device, made bool, err error) {
	if d, err = Find(); err != nil || d != nil && d.link.Port == int(port) {
		return d, false, err
	}
	if err := d.Remove(); err != nil {
		return nil, false, err
	}
	v := &netlink.Vxlan{LinkAttrs: netlink.NewLinkAttrs(), FlowBased: true, Port: int(port)}
	v.Name, v.HardwareAddr = Name, mac()
	if err := netlink.LinkAdd(v); err != nil {
		return nil, false, explain("make", int(port), err)
	}
	if d, err = Find(); d == nil && err == nil {
		err = fmt.Errorf("the device %s was removed at once", Name)
	}
	return d, true, err
}

// Open gives the device its MTU in bytes and its addresses, and sets it up. It reports whether
// anything differed.
func (d *Device) Open(mtu int, addrs []netip.Addr) (changed bool, err error) {
	l := d.link
	for _, s := range []struct {
		right bool
		set   func() error
	}{
		{l.MTU == mtu, func() error { return netlink.LinkSetMTU(l, mtu) }},
		{slices.Equal(l.HardwareAddr, mac()), func() error { return netlink.LinkSetHardwareAddr(l, mac()) }},
		{l.RawFlags&unix.IFF_NOARP != 0, func() error { return netlink.LinkSetARPOff(l) }},
		{l.RawFlags&unix.IFF_UP != 0, func() error { return netlink.LinkSetUp(l) }},
	} {
		if s.right {
			continue
		}
		if err := s.set(); err != nil {
			return false, explain("set up", l.Port, err)
		}
		changed = true
	}
	moved, err := d.setAddresses(addrs)
	return changed || moved, err
}

func (d *Device) setAddresses(want []netip.Addr) (changed bool, err error) {
	list, err := nldump.Addrs(d.link, netlink.FAMILY_ALL)
	missing := slices.Clone(want)
	for _, a := range list {
		addr, _ := netip.AddrFromSlice(a.IP)
		if i := slices.Index(missing, addr.Unmap()); i >= 0 {
			missing = slices.Delete(missing, i, i+1)
		} else if addr.IsGlobalUnicast() {
			changed, err = true, errors.Join(err, netlink.AddrDel(d.link, &a))
		}
	}
	for _, a := range missing {
		host := netipx.AddrIPNet(a)
		changed, err = true, errors.Join(err, netlink.AddrReplace(d.link, &netlink.Addr{IPNet: host, Flags: unix.IFA_F_NODAD | unix.IFA_F_NOPREFIXROUTE}))
	}
	for _, a := range want {
		err = errors.Join(err, route.Disown(d.Index(), a))
	}
	if err != nil {
		return false, fmt.Errorf("give the device %s the addresses %v: %w", Name, want, err)
	}
	return changed, nil
}

// Close sets the device down.
func (d *Device) Close() error { return netlink.LinkSetDown(d.link) }

// Remove deletes the device with its routes and programs. d may be nil.
func (d *Device) Remove() error {
	if d == nil {
		return nil
	}
	if err := netlink.LinkDel(d.link); err != nil && !errors.Is(err, unix.ENODEV) {
		return fmt.Errorf("remove the device %s: %w", Name, err)
	}
	return nil
}

const freeThePort = "remove it, or give all nodes another --tunnel-port"

// OtherDeviceError says that the VXLAN device of another program has the port.
type OtherDeviceError struct {
	name string
	port int
}

func (e OtherDeviceError) Error() string {
	return fmt.Sprintf("the VXLAN device %s has the UDP port %d; %s", e.name, e.port, freeThePort)
}

// OtherDevice looks for a VXLAN device of another program that has a port.
func OtherDevice(port int) (_ OtherDeviceError, found bool) {
	links, _ := nldump.Links()
	for _, l := range links {
		if v, ok := l.(*netlink.Vxlan); ok && v.Port == port && v.Name != Name {
			return OtherDeviceError{v.Name, port}, true
		}
	}
	return OtherDeviceError{}, false
}

// OfPlugin reports whether the device is that of flannel or Cilium, which leave it behind when they are uninstalled.
func (e OtherDeviceError) OfPlugin() bool {
	return slices.Contains([]string{"flannel.1", "flannel-v6.1", "cilium_vxlan"}, e.name)
}

// Remove deletes the device with its routes.
func (e OtherDeviceError) Remove() error {
	l, err := netlink.LinkByName(e.name)
	if err != nil {
		return err
	}
	return netlink.LinkDel(l)
}

// ErrNoVXLAN says that the kernel cannot make the device.
var ErrNoVXLAN = errors.New("the kernel has no VXLAN; install and load its module vxlan, or give all nodes routing=native")

// explain names the owner of the port or the missing module, if that is the cause of an error.
func explain(action string, port int, err error) error {
	if errors.Is(err, unix.EOPNOTSUPP) {
		return ErrNoVXLAN
	}
	if errors.Is(err, unix.EEXIST) || errors.Is(err, unix.EADDRINUSE) {
		if other, found := OtherDevice(port); found {
			return other
		}
	}
	if errors.Is(err, unix.EADDRINUSE) {
		return fmt.Errorf("a socket has the UDP port %d, as ss -ulp shows; %s", port, freeThePort)
	}
	return fmt.Errorf("%s the VXLAN device %s: %w", action, Name, err)
}
