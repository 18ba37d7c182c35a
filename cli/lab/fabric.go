package lab

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/vishvananda/netlink"
	"go4.org/netipx"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/datapath/nft"
)

// The fabric is a bridge with a port for each node, named like the node. Its namespace is
// also the nodes' default router, and the outside hosts are linked to it.
const (
	bridge = "fabric"
	// Uplink is the name of a node's link to the fabric.
	Uplink = "eth0"
)

// routers are the fabric's own addresses, with the lengths of its networks.
var routers = []netip.Prefix{netip.MustParsePrefix("198.19.0.254/24"), netip.MustParsePrefix("fd00:198:19::254/64")}

// noDAD makes the link-local addresses of new links usable at once. A router needs them to
// find its neighbours.
func noDAD() error { return sysctl("ipv6/conf/default/accept_dad", "0") }

func sysctl(name, value string) error { return os.WriteFile("/proc/sys/net/"+name, []byte(value), 0) }

// makeFabric makes the bridge in the calling thread's namespace.
func makeFabric() error {
	if err := errors.Join(noDAD(), sysctl("ipv4/ip_forward", "1"), sysctl("ipv6/conf/all/forwarding", "1")); err != nil {
		return err
	}
	b := &netlink.Bridge{LinkAttrs: netlink.NewLinkAttrs(), MulticastSnooping: new(bool)}
	b.Name, b.Flags = bridge, net.FlagUp
	b.HardwareAddr = net.HardwareAddr{2, 0, 198, 19, 0, 254} // or it would change with the ports
	if err := netlink.LinkAdd(b); err != nil {
		return err
	}
	for _, p := range routers {
		if err := netlink.AddrAdd(b, &netlink.Addr{IPNet: netipx.PrefixIPNet(p), Flags: unix.IFA_F_NODAD}); err != nil {
			return fmt.Errorf("address %s: %w", p, err)
		}
	}
	return nil
}

// linkNode links a node to the bridge. The fabric gets routes to the node's pods, for the
// outside hosts.
func (l *Lab) linkNode(n *Lab, spec NodeSpec) error {
	if err := n.Node().Do(noDAD); err != nil {
		return err
	}
	file, err := netnsFD(n.Node())
	if err != nil {
		return err
	}
	defer unix.Close(file)
	err = l.Node().Do(func() error {
		b, err := netlink.LinkByName(bridge)
		if err != nil {
			return err
		}
		veth := &netlink.Veth{LinkAttrs: netlink.NewLinkAttrs(), PeerName: Uplink, PeerNamespace: netlink.NsFd(file)}
		veth.Name, veth.Flags, veth.MasterIndex = spec.Name, net.FlagUp, b.Attrs().Index
		if err := netlink.LinkAdd(veth); err != nil {
			return fmt.Errorf("making veth %s: %w", spec.Name, err)
		}
		for _, pool := range spec.Pools {
			via, _ := Source{Addrs: spec.Uplink}.addr(pool.Addr().Is4())
			if err := netlink.RouteAdd(&netlink.Route{Dst: netipx.PrefixIPNet(pool), Gw: via.AsSlice(), LinkIndex: b.Attrs().Index}); err != nil {
				return fmt.Errorf("route to %s: %w", pool, err)
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	if err := n.Node().Do(func() error { return configureUplink(spec) }); err != nil {
		return err
	}
	return errors.Join(n.Node().awaitUp(Uplink), l.Node().awaitUp(spec.Name), l.Node().awaitUp(bridge))
}

// configureUplink gives a node its addresses and the fabric as its router.
func configureUplink(spec NodeSpec) error {
	link, err := netlink.LinkByName(Uplink)
	if err != nil {
		return err
	}
	if err := netlink.LinkSetUp(link); err != nil {
		return err
	}
	for _, router := range routers {
		a, _ := Source{Addrs: spec.Uplink}.addr(router.Addr().Is4())
		if err := netlink.AddrAdd(link, &netlink.Addr{IPNet: netipx.PrefixIPNet(netip.PrefixFrom(a, router.Bits())), Flags: unix.IFA_F_NODAD}); err != nil {
			return fmt.Errorf("address %s: %w", a, err)
		}
		if err := netlink.RouteAdd(&netlink.Route{Gw: router.Addr().AsSlice(), LinkIndex: link.Attrs().Index}); err != nil {
			return fmt.Errorf("default route via %s: %w", router.Addr(), err)
		}
	}
	return nil
}

// awaitUp waits until the kernel has noticed a link's carrier, which may take it a second.
func (n Netns) awaitUp(name string) error {
	return n.Do(func() error {
		for range 500 {
			link, err := netlink.LinkByName(name)
			if err != nil || link.Attrs().RawFlags&unix.IFF_RUNNING != 0 {
				return err
			}
			time.Sleep(20 * time.Millisecond)
		}
		return fmt.Errorf("link %s does not come up", name)
	})
}

// Cut makes the fabric drop all frames between two nodes, until Heal.
func (l *Lab) Cut(ctx context.Context, a, b string) error {
	for _, name := range []string{a, b} {
		if _, err := l.NodeNamed(name); err != nil {
			return err
		}
	}
	if a == b {
		return fmt.Errorf("node %s is named twice; give two nodes", a)
	}
	return l.changeCuts(ctx, func(batch *nft.Batch, cuts *nftables.Table) {
		frames := batch.AddChain(&nftables.Chain{Table: cuts, Name: "frames", Type: nftables.ChainTypeFilter, Hooknum: nftables.ChainHookForward, Priority: nftables.ChainPriorityFilter})
		from, to := nft.Meta(expr.MetaKeyIIFNAME), nft.Meta(expr.MetaKeyOIFNAME)
		batch.Append(frames, "", from.IsName(a), to.IsName(b), nft.Drop)
		batch.Append(frames, "", from.IsName(b), to.IsName(a), nft.Drop)
	})
}

// Heal ends all cuts.
func (l *Lab) Heal(ctx context.Context) error { return l.changeCuts(ctx, (*nft.Batch).DelTable) }

func (l *Lab) changeCuts(ctx context.Context, change func(*nft.Batch, *nftables.Table)) error {
	cuts := &nftables.Table{Family: nftables.TableFamilyBridge, Name: "cuts"}
	return l.Node().Do(func() error {
		if err := nft.Commit(ctx, func(b *nft.Batch) { change(b, b.AddTable(cuts)) }); err != nil {
			return fmt.Errorf("changing the fabric's packet filter: %w; this needs a kernel with nftables for bridges", err)
		}
		return nil
	})
}
