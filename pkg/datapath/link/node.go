package link

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"go4.org/netipx"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/datapath/nldump"
)

// EnsureNodeAddress gives the node an address of its own in the pods' network,
// on the loopback interface, from which it talks to pods. It is not probed for
// duplicates. changed reports whether the address was missing or the interface was down.
func EnsureNodeAddress(a netip.Addr) (changed bool, err error) {
	lo, err := netlink.LinkByName("lo")
	if err != nil {
		return false, fmt.Errorf("find the loopback interface: %w", err)
	}
	if lo.Attrs().RawFlags&unix.IFF_UP == 0 {
		if err := netlink.LinkSetUp(lo); err != nil {
			return false, fmt.Errorf("set the loopback interface up: %w", err)
		}
		changed = true
	}
	if there, err := HasNodeAddress(a); there || err != nil {
		return changed, err
	}
	if err := netlink.AddrReplace(lo, nodeAddress(a)); err != nil {
		return changed, fmt.Errorf("give the node the address %s: %w", a, err)
	}
	return true, nil
}

// HasNodeAddress reports whether the node has the address on its loopback interface.
func HasNodeAddress(a netip.Addr) (bool, error) {
	lo, err := netlink.LinkByName("lo")
	if err != nil {
		return false, fmt.Errorf("find the loopback interface: %w", err)
	}
	family := netlink.FAMILY_V4
	if a.Is6() {
		family = netlink.FAMILY_V6
	}
	there, err := nldump.Addrs(lo, family)
	if err != nil {
		return false, fmt.Errorf("list the addresses of the loopback interface: %w", err)
	}
	want := nodeAddress(a).IPNet.String()
	return slices.ContainsFunc(there, func(h netlink.Addr) bool { return h.IPNet.String() == want }), nil
}

// LacksIPv4 reports whether a link has no IPv4 address. It returns false if the addresses cannot be read.
func LacksIPv4(index int) bool {
	addrs, err := nldump.Addrs(byIndex(index), netlink.FAMILY_V4)
	return err == nil && len(addrs) == 0
}

// RemoveNodeAddress removes the address. It is no error if it is missing.
func RemoveNodeAddress(a netip.Addr) error {
	lo, err := netlink.LinkByName("lo")
	if err != nil {
		return fmt.Errorf("find the loopback interface: %w", err)
	}
	if err := netlink.AddrDel(lo, nodeAddress(a)); err != nil && !errors.Is(err, unix.EADDRNOTAVAIL) {
		return fmt.Errorf("take the address %s from the node: %w", a, err)
	}
	return nil
}

func nodeAddress(a netip.Addr) *netlink.Addr {
	return &netlink.Addr{
		IPNet: netipx.AddrIPNet(a),
		Scope: unix.RT_SCOPE_UNIVERSE, Flags: unix.IFA_F_NODAD,
	}
}
