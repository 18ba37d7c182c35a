package route

import (
	"errors"
	"fmt"
	"net/netip"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/datapath/nldump"
)

// DirectSequence is the sequence number of the requests that change direct routes. The kernel's notices repeat
// it, so the agent can tell its own changes from those of other programs.
const DirectSequence = 0xf0000000 | Protocol

// Hop is the target of a direct route: another node on one of this node's links.
type Hop struct {
	Via     netip.Addr // the other node, or a link-local gateway
	IfIndex int
	Source  netip.Addr // of the packets that this node sends itself; invalid: the kernel chooses
}

// Direct returns Weir's routes to the pod prefixes of other nodes, and all routes that
// other programs have in the table.
func (t Table) Direct() (ours, others map[netip.Prefix]Hop, err error) {
	ours, others = map[netip.Prefix]Hop{}, map[netip.Prefix]Hop{}
	for _, family := range []int{netlink.FAMILY_V4, netlink.FAMILY_V6} {
		routes, err := nldump.FilteredRoutes(family, &netlink.Route{Table: int(t)}, netlink.RT_FILTER_TABLE)
		if err != nil {
			return nil, nil, fmt.Errorf("list the routes to other nodes: %w", err)
		}
		for _, r := range routes {
			switch p, ok := prefixOf(r.Dst); {
			case ok && r.Protocol != protocol:
				others[p] = hopOf(r)
			case ok && r.Gw != nil:
				ours[p] = hopOf(r)
			}
		}
	}
	return ours, others, nil
}

// SetDirect adds the route to a prefix, or changes it by one write. The caller must have
// checked with Direct that no other program has a route to the prefix.
func (t Table) SetDirect(p netip.Prefix, h Hop) error {
	if err := t.change(unix.RTM_NEWROUTE, unix.NLM_F_CREATE|unix.NLM_F_REPLACE, p, h); err != nil {
		return fmt.Errorf("set the route to %s via %s: %w", p, h.Via, err)
	}
	return nil
}

// RemoveDirect removes a route of Weir that Direct has returned; a missing one is no error.
func (t Table) RemoveDirect(p netip.Prefix, h Hop) error {
	if err := t.change(unix.RTM_DELROUTE, 0, p, h); err != nil && !errors.Is(err, unix.ESRCH) {
		return fmt.Errorf("remove the route to %s via %s: %w", p, h.Via, err)
	}
	return nil
}

// change sends a request about a direct route.
func (t Table) change(kind, flags int, p netip.Prefix, h Hop) error {
	header := nl.NewRtMsg()
	header.Family = uint8(nl.GetIPFamily(p.Addr().AsSlice()))
	header.Dst_len = uint8(p.Bits())
	header.Protocol = Protocol
	if h.Via.Is4() && h.Via.IsLinkLocalUnicast() {
		header.Flags = unix.RTNH_F_ONLINK
	}

	r := nl.NewNetlinkRequest(kind, flags|unix.NLM_F_ACK)
	r.Seq = DirectSequence
	r.AddData(header)
	r.AddData(nl.NewRtAttr(unix.RTA_TABLE, nl.Uint32Attr(uint32(t))))
	r.AddData(nl.NewRtAttr(unix.RTA_DST, p.Addr().AsSlice()))
	r.AddData(nl.NewRtAttr(unix.RTA_GATEWAY, h.Via.AsSlice()))
	r.AddData(nl.NewRtAttr(unix.RTA_OIF, nl.Uint32Attr(uint32(h.IfIndex))))
	if h.Source.IsValid() {
		r.AddData(nl.NewRtAttr(unix.RTA_PREFSRC, h.Source.AsSlice()))
	}

	var s socket
	defer s.Close()
	_, err := s.request(r)
	return err
}

func hopOf(r netlink.Route) Hop {
	source, _ := netip.AddrFromSlice(r.Src)
	return Hop{nextHop(&netlink.NexthopInfo{Gw: r.Gw, Via: r.Via}), r.LinkIndex, source.Unmap()}
}
