package wireguard

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strconv"
	"strings"

	"github.com/vishvananda/netlink"
	"go4.org/netipx"
	"golang.org/x/sys/unix"
	"golang.zx2c4.com/wireguard/wgctrl"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"github.com/weirnet/weir/pkg/datapath/nldump"
	"github.com/weirnet/weir/pkg/datapath/route"
)

const (
	// NamePrefix begins the name of each device.
	NamePrefix = "weir_wg"
	// Slots is the number of devices. They are numbered from 0.
	Slots = 2
)

// Name returns the name of the device in a slot.
func Name(slot int) string { return NamePrefix + strconv.Itoa(slot) }

// Overhead returns the bytes that WireGuard adds to a packet.
func Overhead(outerIPv6 bool) int {
	if outerIPv6 {
		return 80
	}
	return 60
}

// Config of a device.
type Config struct {
	Key  PrivateKey
	Port uint16
	MTU  int
	// Address is a copy of the node's IPv4 address; invalid: it has none. Even a loose reverse path
	// filter drops all packets from a device without an address.
	Address netip.Addr
}

// Device is a device as Find or Ensure saw it.
type Device struct {
	link  netlink.Link
	state *wgtypes.Device
}

// Index returns the number of the link.
func (d *Device) Index() int { return d.link.Attrs().Index }

// Name returns that of the link, which may be longer than that of the slot.
func (d *Device) Name() string { return d.link.Attrs().Name }

func (d *Device) inKernel() bool { return d.link.Type() == "wireguard" }

// findLink returns nil if the slot has no link.
func findLink(slot int) (netlink.Link, error) {
	l, err := netlink.LinkByName(Name(slot))
	switch {
	case nldump.IsLinkGone(err):
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("look for the device %s: %w", Name(slot), err)
	case (l.Type() != "wireguard" && l.Type() != "tuntap") || !strings.HasPrefix(l.Attrs().Name, Name(slot)):
		return nil, fmt.Errorf("the %s device %s has the name %s; remove or rename it", l.Type(), l.Attrs().Name, Name(slot))
	}
	return l, nil
}

// Find returns the device of a slot, or nil if there is none.
func Find(slot int) (*Device, error) {
	l, err := findLink(slot)
	if l == nil {
		return nil, err
	}
	d := &Device{link: l}
	if err := d.read(); err != nil {
		return nil, err
	}
	return d, nil
}

func (d *Device) read() error {
	state, err := call(d.Name(), func(c *wgctrl.Client) (*wgtypes.Device, error) { return c.Device(d.Name()) })
	if errors.Is(err, os.ErrNotExist) && !d.inKernel() {
		return fmt.Errorf("the device %s has no socket in /var/run/wireguard; check its wireguard-go, or remove it", d.Name())
	} else if err != nil {
		return fmt.Errorf("read the WireGuard device %s: %w", d.Name(), err)
	}
	d.state = state
	return nil
}

func (d *Device) configure(cfg wgtypes.Config) error {
	_, err := call(d.Name(), func(c *wgctrl.Client) (any, error) { return nil, c.ConfigureDevice(d.Name(), cfg) })
	if err != nil {
		return err
	}
	return d.read()
}

// Ensure returns the device of a slot, up and configured. changed reports whether anything differed.
func Ensure(slot int, cfg Config) (d *Device, changed bool, err error) {
	if d, err = Find(slot); d == nil && err == nil {
		d, err = create(slot)
	}
	if err != nil {
		return nil, false, err
	}

	for _, ensure := range []func(Config) (bool, error){d.ensureLink, d.ensureAddress, d.ensureKey} {
		differed, err := ensure(cfg)
		if err != nil {
			return nil, false, fmt.Errorf("set up the WireGuard device %s: %w", d.Name(), err)
		}
		changed = changed || differed
	}
	return d, changed, nil
}

// ErrUnsupported says that a device can be neither made nor found.
var ErrUnsupported = errors.New("the kernel has no WireGuard; run modprobe wireguard, or start wireguard-go for weir_wg0 and weir_wg1")

func addLink(name string) error {
	l := &netlink.Wireguard{LinkAttrs: netlink.NewLinkAttrs()}
	l.Name = name
	if err := netlink.LinkAdd(l); errors.Is(err, unix.EOPNOTSUPP) {
		return ErrUnsupported
	} else if err != nil {
		return fmt.Errorf("make the WireGuard device %s: %w", name, err)
	}
	return nil
}

func create(slot int) (*Device, error) {
	if err := addLink(Name(slot)); err != nil {
		return nil, err
	}
	d, err := Find(slot)
	if d == nil && err == nil {
		err = fmt.Errorf("the device %s was removed at once", Name(slot))
	}
	return d, err
}

func (d *Device) ensureLink(cfg Config) (changed bool, err error) {
	l := d.link.Attrs()
	if l.MTU != cfg.MTU {
		changed = true
		err = netlink.LinkSetMTU(d.link, cfg.MTU)
	}
	if err == nil && l.RawFlags&unix.IFF_UP == 0 {
		changed = true
		err = netlink.LinkSetUp(d.link)
	}
	return changed, err
}

func (d *Device) ensureAddress(cfg Config) (changed bool, _ error) {
	list, err := nldump.Addrs(d.link, netlink.FAMILY_V4)
	if err != nil {
		return false, err
	}

	missing := cfg.Address.IsValid()
	for _, a := range list {
		if a.IP.Equal(cfg.Address.AsSlice()) {
			missing = false
		} else if err := netlink.AddrDel(d.link, &a); err != nil {
			return false, err
		}
	}
	if !cfg.Address.IsValid() {
		return false, nil
	}

	if missing {
		err = netlink.AddrReplace(d.link, &netlink.Addr{IPNet: netipx.AddrIPNet(cfg.Address), Flags: unix.IFA_F_NOPREFIXROUTE})
	}
	return missing, errors.Join(err, route.Disown(d.Index(), cfg.Address))
}

// ensureKey removes the peers with a former key, whose handshakes would still look recent.
func (d *Device) ensureKey(cfg Config) (changed bool, _ error) {
	if d.state.PrivateKey != *cfg.Key.key {
		if err := d.configure(wgtypes.Config{PrivateKey: cfg.Key.key, ReplacePeers: true}); err != nil {
			return false, err
		}
		changed = true
	}

	if d.state.ListenPort == int(cfg.Port) {
		return changed, nil
	}
	if err := d.configure(wgtypes.Config{ListenPort: new(int(cfg.Port))}); err != nil {
		return false, fmt.Errorf("listen on the UDP port %d: %w; "+
			"end its owner, which ss -ulp or wg shows, or give all nodes another --encryption-port", cfg.Port, err)
	}
	return true, nil
}

// InUse reports whether the device exists, and is more than an empty one of wireguard-go. d may be nil.
func (d *Device) InUse() bool {
	return d != nil && (d.inKernel() || d.state.PrivateKey != wgtypes.Key{})
}

// Remove deletes the device of a slot, or empties one of wireguard-go. A missing one is no error.
func Remove(slot int) error {
	d, err := Find(slot)
	switch {
	case !d.InUse():
		return err
	case d.inKernel():
		err = netlink.LinkDel(d.link)
	default:
		if _, err = d.ensureAddress(Config{}); err == nil {
			err = d.configure(wgtypes.Config{PrivateKey: &wgtypes.Key{}, ListenPort: new(0), ReplacePeers: true})
		}
	}
	if err != nil {
		return fmt.Errorf("remove the WireGuard device %s: %w", d.Name(), err)
	}
	return nil
}

func prefixOf(n *net.IPNet) netip.Prefix {
	a, _ := netip.AddrFromSlice(n.IP)
	ones, bits := n.Mask.Size()
	if bits == 32 {
		a = a.Unmap()
	}
	return netip.PrefixFrom(a, ones)
}
