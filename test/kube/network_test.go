//go:build kube

package kube

import (
	"fmt"
	"sync"

	"github.com/stretchr/testify/require"
)

// The router has the number 1 in a subnet, and node N has N+1. The further subnets have the number of their node.
var networks = map[string]struct{ prefix, further, link, pods, services, match, iptables string }{
	"ipv4": {"192.0.2.", "198.18.%d.", "/24", "10.244.0.0/16", "10.96.0.0/16", "ip", "iptables"},
	"ipv6": {"2001:db8::", "2001:db8:18:%d::", "/64 nodad", "fd00:244::/56", "fd00:96::/112", "ip6", "ip6tables"},
}

// ordinaryNetwork is what a cloud and Docker give a cluster.
func ordinaryNetwork(more extras) extras {
	more.subnets = true
	more.firewall = true
	return more
}

// makeOutside makes the link of the nodes, and their router.
func (c *cluster) makeOutside() {
	c.must(`nsenter --net=$OUTSIDE ip link add name wire address 02:00:00:00:00:01 up type bridge mcast_snooping 0`)
	for _, family := range c.families {
		require.Contains(c.t, networks, family)
		n := networks[family]
		c.must(fmt.Sprintf("nsenter --net=$OUTSIDE ip addr add %s1%s dev wire", n.prefix, n.link))

		if c.subnets {
			c.must(fmt.Sprintf(`nsenter --net=$OUTSIDE sysctl net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1
				nsenter --net=$OUTSIDE nft 'table inet cloud { chain c { type filter hook prerouting priority raw
					%[1]s saddr %[2]s drop; %[1]s daddr %[2]s drop; }; }'`, n.match, n.pods))
		}
	}
}

// port is the name of the node's link in the outside.
func (n *node) port() string { return fmt.Sprint("node", n.number) }

func (c *cluster) isOnWire(n *node) bool { return !c.subnets || n.number == 1 }

// subnet returns how the addresses on a node's link begin.
func (c *cluster) subnet(n *node, family string) string {
	if c.isOnWire(n) {
		return networks[family].prefix
	}
	return fmt.Sprintf(networks[family].further, n.number)
}

// link connects a node's network namespace to the outside.
func (c *cluster) link(n *node) {
	script := fmt.Sprintf(`node="nsenter --net=%s"; router="nsenter --net=$OUTSIDE"
		$node ip link add eth0 address 02:00:00:00:01:%02[2]x type veth peer name node%[2]d netns $OUTSIDE
		$router ip link set node%[2]d up; $node ip link set eth0 up; $node ip link set lo up`, n.netns, n.number)
	if c.isOnWire(n) {
		script += "; $router ip link set master wire dev " + n.port()
	}

	for i, family := range c.families {
		network := networks[family]
		gateway := c.subnet(n, family) + "1"
		script += fmt.Sprintf("; $node ip addr add %s%s dev eth0; $node ip route add default via %s", n.addrs[i], network.link, gateway)
		if !c.isOnWire(n) {
			script += fmt.Sprintf("; $router ip addr add %s%s dev %s", gateway, network.link, n.port())
		}
		if c.firewall {
			script += fmt.Sprintf("; $node %s -P FORWARD DROP", network.iptables)
		}
	}

	c.must(script)
	n.unlink = sync.OnceFunc(func() { c.must("nsenter --net=$OUTSIDE ip link delete " + n.port()) })
	c.t.Cleanup(n.unlink)
}

// requireRouting checks the mode of each node by its kernel.
func (c *cluster) requireRouting(want string) {
	c.t.Helper()
	for _, n := range c.nodes {
		got := c.must("if nsenter --net=" + n.netns + " ip link show weir_vxlan >/dev/null 2>&1; then echo vxlan; else echo native; fi")
		require.Equal(c.t, want+"\n", got, n.name)
	}
}
