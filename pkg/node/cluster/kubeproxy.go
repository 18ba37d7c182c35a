package cluster

import (
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/datapath/route"
	"github.com/weirnet/weir/pkg/datapath/ruleset"
	"github.com/weirnet/weir/pkg/datapath/upkeep"
	"github.com/weirnet/weir/pkg/workload"
)

// SetRouted gives the addresses that the network leads to kube-proxy, sorted and each once. It
// reports whether they have changed, so that the steps must run.
func (c *Cluster) SetRouted(addresses []netip.Addr) bool {
	former, _ := c.routed.Swap(addresses).([]netip.Addr)
	return !slices.Equal(former, addresses)
}

// forwardedSources returns the addresses that this node gives to the clients of kube-proxy.
func (s Settings) forwardedSources() (out []netip.Addr) {
	for _, pool := range s.Pools {
		if a, ok := workload.OutsideSource(pool); ok && s.KubeProxy {
			out = append(out, a)
		}
	}
	return out
}

// addErrorRoute writes a route to the IPv6 address of this node's forwarded clients, and adds it to routes.
//
// Linux compares a forwarded IPv6 packet with a learned path MTU only after it has translated the source, and sends
// "packet too big" only if that source has a route. Any route will do, because netfilter then turns the error
// towards the client. The table of pkg/datapath/ruleset drops all other packets to the address.
func (c *Cluster) addErrorRoute(routes map[netip.Prefix]route.Hop, r *upkeep.Result) error {
	source := firstOf(c.cfg.forwardedSources(), true)
	if !source.IsValid() {
		return nil
	}

	to := netip.PrefixFrom(source, source.BitLen())
	all := paths(c.nodes)
	i := slices.IndexFunc(all, func(p *Path) bool { return routes[p.Prefix].Via.Is6() })
	if i < 0 {
		return nil
	}

	hop := routes[all[i].Prefix]
	routes[to] = hop
	return setRoute(c.cfg.Table, to, hop, c.kernel.ours, c.routes, r)
}

func (c *Cluster) kubeProxyRules() ruleset.KubeProxy {
	routed, _ := c.routed.Load().([]netip.Addr)
	return ruleset.KubeProxy{Sources: c.cfg.forwardedSources(), Routed: routed, KnownClients: c.cfg.Tunnel.On}
}
