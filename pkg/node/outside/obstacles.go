package outside

import (
	"fmt"
	"os"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/bpf/linux"
	"github.com/weirnet/weir/pkg/datapath/nldump"
	"github.com/weirnet/weir/pkg/datapath/route"
)

// obstacle is a reason to keep to the stack.
type obstacle struct {
	cause  string // a clause
	remedy string // an imperative
}

// nodeState is what findObstacle reads of the kernel.
type nodeState struct {
	recentKernel bool
	conntrack    bool
	ipsec        bool
	rules        []netlink.Rule
	routes       []netlink.Route
	links        []netlink.Link
}

func readNode() (n nodeState, err error) {
	n.recentKernel = linux.HasContextCast()
	_, missing := os.Stat(procSys + liberalSetting)
	n.conntrack = missing == nil
	policies, _ := netlink.XfrmPolicyList(netlink.FAMILY_ALL) // it fails on a kernel without IPsec
	for _, p := range policies {
		n.ipsec = n.ipsec || p.Dir <= netlink.XFRM_DIR_FWD // the others are of single sockets
	}

	if n.rules, err = nldump.IPRules(); err != nil {
		return n, err
	}

	allTables := &netlink.Route{Table: unix.RT_TABLE_UNSPEC}
	if n.routes, err = nldump.FilteredRoutes(netlink.FAMILY_ALL, allTables, netlink.RT_FILTER_TABLE); err != nil {
		return n, fmt.Errorf("list the routes: %w", err)
	}
	if n.links, err = nldump.Links(); err != nil {
		return n, fmt.Errorf("list the links: %w", err)
	}
	return n, nil
}

// findObstacle returns the first obstacle, or nil.
func findObstacle(s Settings, n nodeState) *obstacle {
	switch {
	case s.Encrypted:
		return &obstacle{"encryption is on, and its guards are on the stack", "turn encryption off"}
	case !s.HostRouting:
		return &obstacle{"host-routing is stack", "set host-routing to bpf"}
	case !n.recentKernel:
		return &obstacle{"the kernel is older than Linux 6.2", "boot a newer kernel"}
	case !n.conntrack:
		return &obstacle{"the kernel module nf_conntrack is not loaded", "run modprobe nf_conntrack"}
	case n.ipsec:
		return &obstacle{"the node has IPsec policies", "remove those of ip xfrm policy"}
	}

	for _, r := range n.rules {
		readsMark := r.Mark != 0 || (r.Mask != nil && *r.Mask != 0)
		if readsMark && r.Protocol != route.Protocol {
			return &obstacle{fmt.Sprintf("the routing rule %d asks for a fwmark, which only the firewall can set", r.Priority), "remove that rule"}
		}
	}

	for _, r := range n.routes {
		if n.hidesMTU(r) {
			return &obstacle{fmt.Sprintf("the route to %s has an MTU of its own, %d", r.Dst, r.MTU), fmt.Sprintf("give that route mtu lock %d", r.MTU)}
		}
	}
	return nil
}

// hidesMTU reports whether the programs would send packets that are too large for a route: their lookup
// sees only a locked MTU. DHCP clients often copy the device's MTU to its routes, which is harmless.
func (n nodeState) hidesMTU(r netlink.Route) bool {
	if r.MTU == 0 || r.MTULock || r.Protocol == route.Protocol || r.Type != unix.RTN_UNICAST {
		return false
	}
	for _, l := range n.links {
		if l.Attrs().Index == r.LinkIndex {
			return r.MTU < l.Attrs().MTU
		}
	}
	return true // it has several next hops
}
