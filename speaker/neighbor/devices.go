package neighbor

import (
	"net/netip"
	"regexp"
	"slices"

	"github.com/vishvananda/netlink"
	"go4.org/netipx"
	"golang.org/x/sys/unix"
)

// Device is an Ethernet device on which the node could answer.
type Device struct {
	Index    int
	Name     string
	MAC      [6]byte
	Running  bool
	Addrs    []netip.Addr   // the global ones
	Networks []netip.Prefix // of these
}

// internalDevice matches the names that Weir and other plugins give to the links of pods and to tunnels.
var internalDevice = regexp.MustCompile(`^(lxc|weir_|cilium_|cali|flannel|cni\d|docker\d)`)

// Devices leaves out the ports of bridges and bonds, whose packets arrive at their master.
func Devices() (out []Device, err error) {
	links, err := netlink.LinkList()
	if err != nil {
		return nil, err
	}
	addrs, err := netlink.AddrList(nil, netlink.FAMILY_ALL)
	if err != nil {
		return nil, err
	}

	for _, link := range links {
		l := link.Attrs()
		usesARP := l.EncapType == "ether" && len(l.HardwareAddr) == 6 && l.RawFlags&unix.IFF_NOARP == 0
		if !usesARP || l.MasterIndex != 0 || internalDevice.MatchString(l.Name) {
			continue
		}

		d := Device{Index: l.Index, Name: l.Name, MAC: [6]byte(l.HardwareAddr), Running: l.RawFlags&unix.IFF_RUNNING != 0}
		for _, a := range addrs {
			if network, ok := netipx.FromStdIPNet(a.IPNet); ok && a.LinkIndex == l.Index && a.IP.IsGlobalUnicast() {
				d.Addrs = append(d.Addrs, network.Addr())
				d.Networks = append(d.Networks, network.Masked())
			}
		}
		out = append(out, d)
	}
	return out, nil
}

// KeepLostAddresses gives the devices that are down their former addresses back, unless another device has that network now.
// The kernel removes those of IPv6 from such a device, and network managers remove all. The node would then not know what it has lost.
func KeepLostAddresses(devices, former []Device) {
	for i, d := range devices {
		at := slices.IndexFunc(former, func(f Device) bool { return f.Index == d.Index })
		if d.Running || at < 0 {
			continue
		}

		for j, a := range former[at].Addrs {
			if !slices.Contains(d.Addrs, a) && len(OnLink(devices, a)) == 0 {
				devices[i].Addrs = append(devices[i].Addrs, a)
				devices[i].Networks = append(devices[i].Networks, former[at].Networks[j])
			}
		}
	}
}

// Select returns the running devices that match a pattern; without patterns, those that have an address.
func Select(all []Device, patterns []string) []Device {
	return slices.DeleteFunc(slices.Clone(all), func(d Device) bool {
		if !d.Running || len(patterns) == 0 {
			return !d.Running || len(d.Networks) == 0
		}
		return !slices.ContainsFunc(patterns, func(pattern string) bool {
			matches, _ := regexp.MatchString(pattern, d.Name) // a policy with a malformed one is refused
			return matches
		})
	})
}

// OnLink returns the running devices whose network has an address.
func OnLink(all []Device, a netip.Addr) []Device {
	return slices.DeleteFunc(slices.Clone(all), func(d Device) bool {
		return !d.Running || !slices.ContainsFunc(d.Networks, func(network netip.Prefix) bool { return network.Contains(a) })
	})
}

// Nearest returns the devices of OnLink, or all if there is none.
func Nearest(all []Device, a netip.Addr) []Device {
	onLink := OnLink(all, a)
	if len(onLink) == 0 {
		return all
	}
	return onLink
}
