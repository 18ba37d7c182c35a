package filesource

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/workload"
)

// podPrefixes finds the addresses that a Pod object claims outside the prefixes of its node. Such
// an address is refused only if somebody else has it, because the pods of another plugin, and those
// of a pool that no Node object lists, are outside too. The zero value refuses nothing.
type podPrefixes struct {
	byNode   map[string][]netip.Prefix
	names    []string // the keys of byNode, sorted
	services map[netip.Addr]string
	local    string // the name of this node
}

func newPodPrefixes(nodes map[string]*workload.Node, r *collector, o Options) podPrefixes {
	out := podPrefixes{byNode: map[string][]netip.Prefix{}, services: map[netip.Addr]string{}, local: o.NodeName}
	for name, n := range nodes {
		if len(n.PodCIDRs) > 0 {
			out.byNode[name] = n.PodCIDRs
		}
	}
	if o.Offline || len(out.byNode) == 0 { // offline, the cluster may have a plugin that ignores the prefixes
		return podPrefixes{}
	}
	if !o.NoRouting {
		out.names = slices.Sorted(maps.Keys(out.byNode))
	}
	add := func(service string, addrs []netip.Addr) {
		for _, a := range addrs {
			out.services[a] = max(out.services[a], service)
		}
	}
	for key, s := range r.refs.Services { // not their external IPs, which any author may choose
		if add(key, s.ClusterIPs); s.Exposure != nil {
			add(key, s.Exposure.LoadBalancers)
		}
	}
	add(apiServer, r.addresses[apiServer])
	return out
}

// refusal says why a pod cannot have an address; empty: it can.
func (x podPrefixes) refusal(p *workload.Pod, a netip.Addr) string {
	has := func(node string) bool {
		return slices.ContainsFunc(x.byNode[node], func(p netip.Prefix) bool { return p.Contains(a) })
	}
	here := p.Node == "" || p.Node == x.local
	if has(p.Node) || here && has(x.local) {
		return ""
	}
	if service := x.services[a]; service != "" {
		return "is an address of Service " + service
	}
	if i := slices.IndexFunc(x.names, has); i >= 0 && !here { // the endpoints say who has the addresses of local pods
		return "is in the pod prefix of node " + x.names[i] + ", but the pod runs on node " + p.Node + ","
	}
	return ""
}
