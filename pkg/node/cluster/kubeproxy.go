package cluster

import (
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/datapath/ruleset"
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

func (c *Cluster) kubeProxyRules() ruleset.KubeProxy {
	routed, _ := c.routed.Load().([]netip.Addr)
	k := ruleset.KubeProxy{Sources: c.cfg.forwardedSources(), Routed: routed}
	if len(k.Sources) == 0 {
		return k
	}

	k.KnownClients = c.cfg.Tunnel.On
	k.Pods = slices.Clone(c.cfg.Pools)
	for _, p := range paths(c.nodes) {
		if p.OfPods() {
			k.Pods = append(k.Pods, p.Prefix)
		}
	}
	return k
}
