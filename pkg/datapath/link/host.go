package link

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/datapath/nldump"
	"github.com/weirnet/weir/pkg/datapath/rtnl"
	"github.com/weirnet/weir/pkg/types"
)

// HostPrefix starts the name of every host side.
const HostPrefix = "lxc"

// hashDigits of the SHA-256 follow it; 15 characters are what the kernel allows.
const hashDigits = 12

// ErrNotFound says that a link does not exist (any more).
var ErrNotFound = errors.New("no such link")

// Host describes the host side of a pod's veth, as read from the kernel.
type Host struct {
	Name  string
	Index int // of the interface
	MAC   types.MAC
	MTU   int  // bytes
	Up    bool // administratively
	NoARP bool
	XDP   uint32 // id of the program on that hook; 0: none
	// PeerIndex is the interface index of the other end, in the pod's namespace.
	PeerIndex int
	Mark      Mark
	Marked    bool // its alias has Weir's mark
}

// Named reports whether the link has a name as HostName gives it. Others may use
// such names too.
func (h Host) Named() bool { return IsHostName(h.Name) }

// HostName is the name of the host side for an attachment: "lxc" and the first
// 12 hexadecimal digits of the SHA-256 of "containerID:ifName".
func HostName(containerID, ifName string) string {
	sum := sha256.Sum256([]byte(containerID + ":" + ifName))
	return HostPrefix + hex.EncodeToString(sum[:])[:hashDigits]
}

// IsHostName tells whether a link is the host side of a pod by its name.
func IsHostName(name string) bool {
	digits, ok := strings.CutPrefix(name, HostPrefix)
	if !ok || len(digits) != hashDigits {
		return false
	}
	_, err := hex.DecodeString(digits)
	return err == nil && digits == strings.ToLower(digits)
}

// ByName looks a link up; the error wraps ErrNotFound if there is none.
func ByName(name string) (Host, error) {
	l, err := netlink.LinkByName(name)
	if err != nil {
		return Host{}, fmt.Errorf("look up link %s: %w", name, found(err))
	}
	return describe(l), nil
}

// ByIndex looks a link up; the error wraps ErrNotFound if there is none.
func ByIndex(index int) (Host, error) {
	l, err := rtnl.Handle().LinkByIndex(index)
	if err != nil {
		return Host{}, fmt.Errorf("look up link %d: %w", index, found(err))
	}
	return describe(l), nil
}

// found replaces the errors of library and kernel for a missing link by ErrNotFound.
func found(err error) error {
	if nldump.IsLinkGone(err) {
		return ErrNotFound
	}
	return err
}

func describe(l netlink.Link) Host {
	a := l.Attrs()
	h := Host{Name: a.Name, Index: a.Index, MTU: a.MTU, Up: a.RawFlags&unix.IFF_UP != 0, PeerIndex: a.ParentIndex}
	if len(a.HardwareAddr) == len(h.MAC) {
		h.MAC = types.MAC(a.HardwareAddr)
	}
	h.NoARP = a.RawFlags&unix.IFF_NOARP != 0
	if a.Xdp != nil {
		h.XDP = a.Xdp.ProgId
	}
	h.Mark, h.Marked = ParseMark(a.Alias)
	return h
}

// List returns the veths with Weir's mark, and those whose name alone fits, which older
// versions without a mark may have made.
func List() ([]Host, error) {
	all, err := Veths()
	return slices.DeleteFunc(all, func(h Host) bool { return !h.Marked && !h.Named() }), err
}

// Veths returns all veths of the node.
func Veths() ([]Host, error) {
	links, err := nldump.Links()
	if err != nil {
		return nil, fmt.Errorf("list links: %w", err)
	}
	var out []Host
	for _, l := range links {
		if l.Type() == "veth" {
			out = append(out, describe(l))
		}
	}
	return out, nil
}

// SetUp lets packets pass. The host side must be silent, and its programs must be attached.
func SetUp(index int) error {
	if err := rtnl.Handle().LinkSetUp(byIndex(index)); err != nil {
		return fmt.Errorf("set link %d up: %w", index, found(err))
	}
	return nil
}

// SetDown stops all packets.
func SetDown(index int) error {
	if err := netlink.LinkSetDown(byIndex(index)); err != nil {
		return fmt.Errorf("set link %d down: %w", index, found(err))
	}
	return nil
}

// SetMAC sets the hardware address of a host side.
func SetMAC(index int, mac types.MAC) error {
	if err := netlink.LinkSetHardwareAddr(byIndex(index), mac[:]); err != nil {
		return fmt.Errorf("set the hardware address of link %d: %w", index, found(err))
	}
	return nil
}

// SetSilent switches off neighbour discovery and generated IPv6 addresses on a host side.
func SetSilent(index int) error {
	h := rtnl.Handle()
	if err := h.LinkSetARPOff(byIndex(index)); err != nil {
		return fmt.Errorf("set link %d to NOARP: %w", index, found(err))
	}
	err := h.LinkSetIP6AddrGenMode(byIndex(index), addrGenModeNone)
	if err != nil && !errors.Is(err, unix.EAFNOSUPPORT) { // a kernel without IPv6 generates no address either
		return fmt.Errorf("switch off generated IPv6 addresses on link %d: %w", index, found(err))
	}
	return nil
}

// addrGenModeNone is IN6_ADDR_GEN_MODE_NONE of linux/if_link.h.
const addrGenModeNone = 1

// Delete removes a link and with it the peer; one that is gone is no error. It
// takes 16-24 ms, in which other netlink users do not wait unless TCX runs programs on it.
func Delete(name string) error {
	l, err := netlink.LinkByName(name)
	if err == nil {
		err = netlink.LinkDel(l)
	}
	if err = unlessGone(err); err != nil {
		return fmt.Errorf("delete link %s: %w", name, err)
	}
	return nil
}

func unlessGone(err error) error {
	if err == nil || errors.Is(found(err), ErrNotFound) {
		return nil
	}
	return err
}

func byIndex(index int) netlink.Link {
	return &netlink.Veth{LinkAttrs: netlink.LinkAttrs{Index: index}}
}
