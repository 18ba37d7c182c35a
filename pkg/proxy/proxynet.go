package proxy

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"

	"github.com/cilium/ebpf"
	bpflink "github.com/cilium/ebpf/link"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"go4.org/netipx"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/datapath/attach"
	"github.com/weirnet/weir/pkg/datapath/link"
	"github.com/weirnet/weir/pkg/datapath/sysctl"
)

// Device is the name of the node's side of the veth. It begins like the links of pods, so
// rules of a packet filter for those cover it too.
const Device = link.HostPrefix + "_proxy"

const (
	inside     = "eth0" // the other side
	loopback   = 1      // its index in every namespace
	localTable = 100    // in which every address is local
)

// insideMAC is the destination that deliver_proxy in bpf/lib/proxy.h writes.
var insideMAC = net.HardwareAddr{0x02, 0x57, 0x45, 0x49, 0x52, 0x01}

// Program is a loaded program.
type Program interface {
	Handle() *ebpf.Program
	Name() string
}

// Ensure makes all parts that are missing, replaces the programs, and returns the index of
// Device. mtu and routeMTU are those of a pod, in bytes.
func (n Net) Ensure(fromProxy, listener Program, mtu, routeMTU int) (ifindex int, err error) {
	if !n.Exists() {
		if err := n.create(); err != nil {
			return 0, fmt.Errorf("make the network namespace %s: %w; the agent needs CAP_SYS_ADMIN", n.Path, err)
		}
	}
	ns, err := netns.GetFromPath(n.Path)
	if err != nil {
		return 0, fmt.Errorf("open the namespace %s: %w", n.Path, err)
	}
	defer ns.Close()
	if err := n.attachListener(ns, listener.Handle()); err != nil {
		return 0, fmt.Errorf("attach %s to the proxy's namespace: %w", listener.Name(), err)
	}
	if ifindex, err = ensureDevice(ns, fromProxy, mtu); err != nil {
		return 0, fmt.Errorf("set up the link %s: %w", Device, err)
	}
	if err := n.Do(func() error { return configureInside(mtu, routeMTU) }); err != nil {
		return 0, fmt.Errorf("configure the proxy's namespace: %w", err)
	}
	return ifindex, nil
}

func (n Net) attachListener(ns netns.NsHandle, p *ebpf.Program) error {
	if l, err := bpflink.LoadPinnedLink(n.Pin, nil); err == nil {
		defer l.Close()
		return l.Update(p)
	}
	l, err := bpflink.AttachNetNs(int(ns), p)
	if err != nil {
		return err
	}
	defer l.Close()
	return l.Pin(n.Pin)
}

func ensureDevice(ns netns.NsHandle, fromProxy Program, mtu int) (int, error) {
	veth := &netlink.Veth{LinkAttrs: netlink.NewLinkAttrs(), PeerName: inside, PeerHardwareAddr: insideMAC, PeerNamespace: netlink.NsFd(ns)}
	veth.Name, veth.NumTxQueues, veth.NumRxQueues = Device, 1, 1
	if err := unlessExists(netlink.LinkAdd(veth)); err != nil {
		return 0, err
	}
	l, err := netlink.LinkByName(Device)
	if err != nil {
		return 0, err
	}
	// The proxy sends with the addresses of pods, so only the loose reverse path filter lets
	// its packets in, and only on a device that has an address. Nobody can reach this one.
	address := &netlink.Addr{IPNet: netlink.NewIPNet(net.IPv4(127, 87, 69, 1)), Scope: unix.RT_SCOPE_HOST}
	index := l.Attrs().Index
	err = errors.Join(attach.Attach(index, fromProxy, nil), link.SetSilent(index), netlink.LinkSetMTU(l, mtu), unlessExists(netlink.AddrAdd(l, address)),
		sysctl.Set([]sysctl.Setting{{Name: "net/ipv4/conf/" + Device + "/rp_filter", Value: "2"}}))
	if err != nil {
		return 0, err
	}
	return index, link.SetUp(index)
}

func configureInside(mtu, routeMTU int) error {
	l, err := link.ByName(inside)
	if err != nil {
		return err
	}
	if err := errors.Join(netlink.LinkSetMTU(byIndex(l.Index), mtu), link.SetSilent(l.Index), link.SetUp(l.Index)); err != nil {
		return err
	}
	// A new namespace inherits these from the machine's first one.
	err = sysctl.Set([]sysctl.Setting{{Name: "net/ipv4/conf/all/rp_filter", Value: "0"}, {Name: "net/ipv4/conf/" + inside + "/rp_filter", Value: "0"}})
	err = errors.Join(err, route(l.Index, netlink.FAMILY_V4, routeMTU, link.Gateway4()))
	if off, _ := os.ReadFile("/proc/sys/net/ipv6/conf/" + inside + "/disable_ipv6"); string(off) == "0\n" {
		err = errors.Join(err, route(l.Index, netlink.FAMILY_V6, routeMTU, link.Gateway6()))
	}
	return err
}

// route makes every packet from the veth local, and sends all others out by it. With a
// gateway, all destinations share one entry of the neighbour table.
func route(index, family, mtu int, gateway netip.Addr) error {
	all := netipx.PrefixIPNet(netip.PrefixFrom(gateway, 0).Masked())
	rule := netlink.NewRule()
	rule.Family, rule.IifName, rule.Table, rule.Priority = family, inside, localTable, localTable
	return errors.Join(
		netlink.RouteReplace(&netlink.Route{Dst: all, LinkIndex: index, Gw: gateway.AsSlice(), MTU: mtu, Flags: int(netlink.FLAG_ONLINK)}),
		unlessExists(netlink.RouteAdd(&netlink.Route{Dst: all, LinkIndex: loopback, Table: localTable, Type: unix.RTN_LOCAL, Scope: netlink.SCOPE_HOST})),
		unlessExists(netlink.RuleAdd(rule)))
}

func unlessExists(err error) error {
	if errors.Is(err, unix.EEXIST) {
		return nil
	}
	return err
}

func byIndex(index int) netlink.Link {
	return &netlink.Device{LinkAttrs: netlink.LinkAttrs{Index: index}}
}
