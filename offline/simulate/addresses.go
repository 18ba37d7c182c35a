package simulate

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/types"
)

// indexPods puts the pods into Index, and fills Prefixes. Usually the identity alone decides
// the number of a named port. Then no pod needs a prefix of its own, and one address of each
// identity gives the same verdicts as all of them.
func (c *Cluster) indexPods() {
	exact := !slices.ContainsFunc(c.world.Policies, namesPortInBlock)
	sample, ports := map[netip.Addr]policy.Pod{}, map[identity.NumericIdentity]types.NamedPorts{}
	for i, p := range c.world.Pods {
		if first, ok := ports[c.who[i]]; ok {
			exact = exact && maps.Equal(first, p.NamedPorts)
		} else if len(p.Addrs) > 0 {
			ports[c.who[i]], sample[p.Addrs[0]] = p.NamedPorts, policy.Pod{Identity: c.who[i], NamedPorts: p.NamedPorts}
		}
	}
	if exact {
		c.Index, _ = c.Index.Apply(policy.Events{Pods: sample})
		c.Prefixes = policy.Prefixes(c.world.Policies, policy.NewIndex(nil))
		return
	}
	c.indexAllPods()
	c.Prefixes = policy.Prefixes(c.world.Policies, c.Index)
}

// indexAllPods puts every address of every pod into Index, once.
func (c *Cluster) indexAllPods() {
	if c.allPods {
		return
	}
	pods := make(map[netip.Addr]policy.Pod, 2*len(c.world.Pods))
	for i, p := range c.world.Pods {
		for _, a := range p.Addrs {
			pods[a.Unmap()] = policy.Pod{Identity: c.who[i], NamedPorts: p.NamedPorts}
		}
	}
	c.Index, _ = c.Index.Apply(policy.Events{Pods: pods})
	c.allPods = true
}

// namesPortInBlock reports whether a rule has a named port of the pods in an address block.
func namesPortInBlock(p *types.Policy) bool {
	return slices.ContainsFunc(p.Rules, func(r types.Rule) bool {
		return r.Direction == types.Egress && slices.ContainsFunc(r.Peers, func(p types.Peer) bool { return p.CIDR != nil }) && namesOf(r.Ports) != nil
	})
}
