package outside

import (
	"net"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/datapath/route"
)

func TestWhatKeepsANodeToTheStack(t *testing.T) {
	type change func(*Settings, *nodeState)
	withRule := func(r netlink.Rule) change {
		return func(_ *Settings, n *nodeState) { n.rules = append(n.rules, r) }
	}
	withRoute := func(r netlink.Route) change {
		r.Type = unix.RTN_UNICAST
		_, r.Dst, _ = net.ParseCIDR("203.0.113.0/24")
		return func(_ *Settings, n *nodeState) { n.routes = append(n.routes, r) }
	}

	for name, c := range map[string]struct {
		change change
		cause  string // empty: no obstacle
	}{
		"encryption":                  {func(s *Settings, _ *nodeState) { s.Encrypted = true }, "encryption is on"},
		"host-routing: stack":         {func(s *Settings, _ *nodeState) { s.HostRouting = false }, "host-routing is stack"},
		"Linux 6.1":                   {func(_ *Settings, n *nodeState) { n.recentKernel = false }, "older than Linux 6.2"},
		"no conntrack":                {func(_ *Settings, n *nodeState) { n.conntrack = false }, "nf_conntrack is not loaded"},
		"IPsec":                       {func(_ *Settings, n *nodeState) { n.ipsec = true }, "IPsec"},
		"a rule for a mark":           {withRule(netlink.Rule{Priority: 100, Mark: 1}), "rule 100 asks for a fwmark"},
		"a rule for a cleared mark":   {withRule(netlink.Rule{Priority: 100, Mask: new(uint32(0xff))}), "rule 100 asks for a fwmark"},
		"a rule without a mark":       {withRule(netlink.Rule{Priority: 100}), ""},
		"Weir's rule for a mark":      {withRule(netlink.Rule{Mark: 1, Protocol: route.Protocol}), ""},
		"a smaller MTU":               {withRoute(netlink.Route{LinkIndex: 2, MTU: 1400}), "203.0.113.0/24 has an MTU of its own, 1400"},
		"an MTU on several next hops": {withRoute(netlink.Route{MTU: 1400}), "an MTU of its own"},
		"a locked MTU":                {withRoute(netlink.Route{LinkIndex: 2, MTU: 1400, MTULock: true}), ""},
		"the MTU of the device":       {withRoute(netlink.Route{LinkIndex: 2, MTU: 1500}), ""},
		"the MTU of Weir's tunnel":    {withRoute(netlink.Route{LinkIndex: 2, MTU: 1450, Protocol: route.Protocol}), ""},
	} {
		t.Run(name, func(t *testing.T) {
			settings := Settings{Mode: Shortcut, HostRouting: true}
			uplink := &netlink.Device{LinkAttrs: netlink.LinkAttrs{Index: 2, MTU: 1500}}
			node := nodeState{recentKernel: true, conntrack: true, links: []netlink.Link{uplink}}
			c.change(&settings, &node)

			found := findObstacle(settings, node)
			if c.cause == "" {
				require.Nil(t, found)
				return
			}
			require.NotNil(t, found)
			require.Contains(t, found.cause, c.cause)
		})
	}
}
