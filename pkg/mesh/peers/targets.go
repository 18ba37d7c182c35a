package peers

import (
	"iter"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/workload"
)

// group names the paths that tend to fail together.
type group struct {
	peer string
	ipv4 bool
}

// target is an address to ask.
type target struct {
	node    string
	gateway netip.Addr
	proves  []netip.Prefix // the backends that its answer stands for
}

func single(a netip.Addr) netip.Prefix { return netip.PrefixFrom(a, a.BitLen()) }

// targetsOf returns the gateways of the nodes with backends. Those that are not ready count, so that their path is
// proved by the time they are.
func targetsOf(peers []*workload.Peer, services iter.Seq[*workload.Service]) map[group]map[netip.Addr]target {
	if len(peers) == 0 {
		return nil
	}

	backends := map[group][]netip.Addr{}
	for s := range services {
		for _, slice := range s.Slices {
			if slice.Peer == "" {
				continue
			}
			for _, e := range slice.Endpoints {
				g := group{slice.Peer, e.Addr.Is4()}
				backends[g] = append(backends[g], e.Addr)
			}
		}
	}

	out := map[group]map[netip.Addr]target{}
	for _, peer := range peers {
		for _, g := range []group{{peer.Name, true}, {peer.Name, false}} {
			if len(backends[g]) > 0 {
				out[g] = targetsIn(peer, backends[g])
			}
		}
	}
	return out
}

// targetsIn takes backends of one family, and sorts them.
func targetsIn(peer *workload.Peer, backends []netip.Addr) map[netip.Addr]target {
	slices.SortFunc(backends, netip.Addr.Compare)
	hasBackend := func(p netip.Prefix) bool {
		i, _ := slices.BinarySearchFunc(backends, p.Addr(), netip.Addr.Compare)
		return i < len(backends) && p.Contains(backends[i])
	}
	ipv4 := backends[0].Is4()
	outside := outsideHosts(peer, backends)

	out := map[netip.Addr]target{}
	for _, n := range peer.Nodes {
		var hosts []netip.Prefix
		for _, a := range n.Addresses {
			if a.Is4() == ipv4 {
				hosts = append(hosts, single(a))
			}
		}

		for _, pods := range n.PodCIDRs {
			if pods.Addr().Is4() != ipv4 {
				continue
			}

			t := target{node: n.Name, gateway: workload.DefaultGateway(pods), proves: append([]netip.Prefix{pods}, hosts...)}
			if !n.Silent { // the first working node stands for the hosts beside it
				t.proves = append(t.proves, outside...)
				outside = nil
			}
			if slices.ContainsFunc(t.proves, hasBackend) {
				out[t.gateway] = t
			}
		}
	}
	return out
}

// outsideHosts returns the backends that are neither pods nor nodes, as in a Service without a selector.
func outsideHosts(peer *workload.Peer, backends []netip.Addr) (hosts []netip.Prefix) {
	isNode := map[netip.Addr]bool{}
	for _, n := range peer.Nodes {
		for _, a := range n.Addresses {
			isNode[a] = true
		}
	}

	for _, a := range backends {
		if !isNode[a] && !slices.ContainsFunc(peer.PodCIDRs, func(p netip.Prefix) bool { return p.Contains(a) }) {
			hosts = append(hosts, single(a))
		}
	}
	return hosts
}
