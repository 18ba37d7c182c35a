package outside

import (
	"fmt"
	"hash/fnv"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/datapath/link"
	"github.com/weirnet/weir/pkg/datapath/nfct"
	"github.com/weirnet/weir/pkg/datapath/route"
	"github.com/weirnet/weir/pkg/datapath/rtnl"
)

// endMoved ends the masqueraded connections whose route has moved to another device. On the stack,
// netfilter does that at their next packet. The programs would renew the former address for ever.
func (e *Exits) endMoved(s Settings, node nodeState) error {
	routing := node.routingHash()
	if len(s.Masqueraded) == 0 || routing == e.sweptRouting {
		return nil
	}

	addresses, err := link.Addresses()
	if err != nil {
		return err
	}

	known := map[[3]netip.Addr]bool{}
	err = nfct.DeleteIf(func(c nfct.Entry) bool {
		pod, peer := c.Original.From.Addr(), c.Reply.From.Addr()
		source := c.Reply.To.Addr()
		ofPod := slices.ContainsFunc(s.Masqueraded, func(p netip.Prefix) bool { return p.Contains(pod) })
		if !ofPod || c.Mark != 0 || source == pod || !isMasqueraded(c) { // a mark keeps it on the stack
			return false
		}

		key := [3]netip.Addr{pod, peer, source}
		if _, asked := known[key]; !asked {
			known[key] = hasMoved(routeOf(pod, peer), source, addresses)
		}
		return known[key]
	})
	if err != nil {
		return fmt.Errorf("end the masqueraded connections whose route has moved: %w", err)
	}
	e.sweptRouting = routing
	return nil
}

// routeOf returns the route of a local pod's packets, with all its next hops; nil: there is none.
func routeOf(pod, peer netip.Addr) *netlink.Route {
	// Both fail without a route.
	back, _ := rtnl.Handle().RouteGet(pod.AsSlice())
	if len(back) == 0 {
		return nil
	}
	forwarded := &netlink.RouteGetOptions{SrcAddr: pod.AsSlice(), IifIndex: back[0].LinkIndex, FIBMatch: true}
	routes, _ := rtnl.Handle().RouteGetWithOptions(peer.AsSlice(), forwarded)
	if len(routes) == 0 {
		return nil
	}
	return &routes[0]
}

// isMasqueraded tells Weir's masquerading, which draws a random port, from the SNAT rule of another
// program. That may name any address of the node, and usually keeps the port.
func isMasqueraded(c nfct.Entry) bool { return c.Original.From.Port() != c.Reply.To.Port() }

// hasMoved reports whether the source belongs to another device than those of the route. A device
// without an address borrows one, so nothing is known of it.
func hasMoved(r *netlink.Route, source netip.Addr, addresses []link.Address) bool {
	isSource := func(a link.Address) bool { return a.Addr == source }
	if r == nil || r.Type != unix.RTN_UNICAST || r.Protocol == route.Protocol || !slices.ContainsFunc(addresses, isSource) {
		return false
	}

	for _, index := range devicesOf(*r) {
		own := slices.DeleteFunc(slices.Clone(addresses), func(a link.Address) bool {
			return a.Device.Index != index || a.Addr.Is4() != source.Is4()
		})
		if len(own) == 0 || slices.ContainsFunc(own, isSource) {
			return false
		}
	}
	return true
}

func devicesOf(r netlink.Route) (indexes []int) {
	if len(r.MultiPath) == 0 {
		return []int{r.LinkIndex}
	}
	for _, hop := range r.MultiPath {
		indexes = append(indexes, hop.LinkIndex)
	}
	return indexes
}

// routingHash changes with the routes and rules of other programs, but not with each pod. Reading
// netfilter's connections is dear on a busy node.
func (n nodeState) routingHash() uint64 {
	var text []byte
	for _, r := range n.rules {
		if r.Protocol != route.Protocol {
			text = fmt.Appendln(text, r.Priority, r.Src, r.Dst, r.Table)
		}
	}
	for _, r := range n.routes {
		linkLocal := r.Dst != nil && r.Dst.IP.IsLinkLocalUnicast()
		if r.Protocol != route.Protocol && r.Table != unix.RT_TABLE_LOCAL && !linkLocal {
			text = fmt.Appendln(text, r.Table, r.Dst, r.Priority, r.Flags, devicesOf(r))
		}
	}

	sum := fnv.New64a()
	_, _ = sum.Write(text) // it never fails
	return sum.Sum64()
}
