package kernel

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"go4.org/netipx"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/datapath/nldump"
	"github.com/weirnet/weir/pkg/datapath/sysctl"
)

// Device is the name of the VXLAN device.
const Device = "weir_egress"

// The outer source ports spread the flows over queues and links. They are few, because host policy
// tracks each as a flow of the node.
const (
	firstSourcePort = 49152
	sourcePorts     = 64
)

// deviceAddress is there because rp_filter, even a loose one, drops packets from a device without an address.
var deviceAddress = netip.MustParsePrefix("169.254.87.1/32")

// findDevice returns nil if there is none.
func findDevice() (netlink.Link, error) {
	l, err := netlink.LinkByName(Device)
	if nldump.IsLinkGone(err) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("look for the device %s: %w", Device, err)
	}
	return l, nil
}

// removeDevice deletes the device with its routes and neighbours.
func removeDevice() error {
	l, err := findDevice()
	if l == nil {
		return err
	}
	if err := netlink.LinkDel(l); err != nil && !nldump.IsLinkGone(err) {
		return fmt.Errorf("remove the device %s: %w", Device, err)
	}
	return nil
}

// ensureDevice returns the index of the device, and whether anything differed.
func ensureDevice(n Network) (index int, changed bool, err error) {
	l, err := findDevice()
	if err != nil {
		return 0, false, err
	}
	if v, ok := l.(*netlink.Vxlan); !ok || !v.FlowBased || v.Port != int(n.Port) {
		changed = true
		if l, err = makeDevice(n); err != nil {
			return 0, changed, explain(n.Port, err)
		}
	}

	opened, err := openDevice(l, n)
	if err != nil {
		return 0, changed, explain(n.Port, err)
	}
	return l.Attrs().Index, changed || opened, nil
}

func makeDevice(n Network) (netlink.Link, error) {
	if err := removeDevice(); err != nil {
		return nil, err
	}

	v := &netlink.Vxlan{
		LinkAttrs: netlink.NewLinkAttrs(),
		FlowBased: true,
		Port:      int(n.Port),
		PortLow:   firstSourcePort,
		PortHigh:  firstSourcePort + sourcePorts,
	}
	v.Name = Device
	v.HardwareAddr = deviceMAC(n.Node)
	if err := netlink.LinkAdd(v); err != nil {
		return nil, err
	}
	return netlink.LinkByName(Device)
}

// deviceMAC differs between nodes, because the kernel drops frames that come from the device's own
// MAC. That of udev would be the same on cloned machines.
func deviceMAC(node string) net.HardwareAddr {
	const local = 2
	sum := sha256.Sum256([]byte(node))
	sum[0] = local
	return sum[:6]
}

// openDevice gives the device its settings, and sets it up.
func openDevice(l netlink.Link, n Network) (changed bool, err error) {
	has := l.Attrs()
	up := has.RawFlags&unix.IFF_UP != 0
	addresses, err := nldump.Addrs(l, netlink.FAMILY_V4)
	if err != nil {
		return false, err
	}
	address := &netlink.Addr{IPNet: netipx.PrefixIPNet(deviceAddress), Scope: unix.RT_SCOPE_LINK}

	for _, s := range []struct {
		right bool
		set   func() error
	}{
		{has.MTU == n.MTU, func() error { return netlink.LinkSetMTU(l, n.MTU) }},
		{slices.Equal(has.HardwareAddr, deviceMAC(n.Node)), func() error { return netlink.LinkSetHardwareAddr(l, deviceMAC(n.Node)) }},
		{has.RawFlags&unix.IFF_NOARP != 0, func() error { return netlink.LinkSetARPOff(l) }},
		{len(addresses) > 0 || !n.IPv4, func() error { return netlink.AddrReplace(l, address) }},
		{up, func() error { return sysctl.SetVeth(Device, n.IPv4, n.IPv6) }},
		{up || !n.IPv6, func() error {
			return sysctl.Set([]sysctl.Setting{{Name: "net/ipv6/conf/" + Device + "/accept_ra", Value: "0"}})
		}},
		{up, func() error { return netlink.LinkSetUp(l) }},
	} {
		if s.right {
			continue
		}
		if err := s.set(); err != nil {
			return changed, err
		}
		changed = true
	}

	restored, err := sysctl.RepairVeth(Device, n.IPv4, n.IPv6)
	if err == nil && n.IPv4 && sysctl.StrictRPFilter(Device) { // that of all devices has become strict
		err = sysctl.SetVeth(Device, true, false)
	}
	return changed || len(restored) > 0, err
}

func explain(port uint16, err error) error {
	if errors.Is(err, unix.EEXIST) || errors.Is(err, unix.EADDRINUSE) {
		return fmt.Errorf("a socket or another VXLAN device has the UDP port %d; remove it, or give all nodes another egress-gateway-port", port)
	}
	return fmt.Errorf("set up the VXLAN device %s: %w", Device, err)
}
