package conditions

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/ipcache"
	"github.com/weirnet/weir/pkg/policy"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/service/loadbalancer"
	"github.com/weirnet/weir/pkg/types"
)

const codeForwarded = "forwarded-clients"

// forwardedClients warns of the Services with a local backend that admits some outside addresses,
// but must deny the clients whose address a node has replaced.
func (c *Conditions) forwardedClients() (out []health.Warning) {
	if c.SharedServices == nil {
		return nil
	}

	known := c.KnowsClients()
	for _, s := range c.SharedServices() {
		if s.Exposure == nil || s.Exposure.LocalOnly {
			continue
		}

		cuts := func(f loadbalancer.Frontend) bool {
			var backends []netip.AddrPort
			if f.Outside != nil {
				backends = f.Outside.Backends.Used()
			} else if c.KubeProxy { // towards a node, kube-proxy's own masquerading stays
				backends = slices.DeleteFunc(f.Backends.Used(), func(b netip.AddrPort) bool { return c.Endpoints.ByAddr(b.Addr()) == nil })
			}
			return slices.ContainsFunc(backends, func(b netip.AddrPort) bool {
				seesClient := known && f.Proto != types.ProtoSCTP && c.Endpoints.ByAddr(b.Addr()) != nil
				return !seesClient && c.needsClientAddress(b, f.Proto)
			})
		}

		if slices.ContainsFunc(s.Frontends, cuts) {
			out = append(out, health.Warning{
				Subject: s.Key(),
				Breaks:  health.BreaksPods,
				Text:    fmt.Sprintf("Service %s loses the outside clients that nodes forward, because a backend's policy asks for their addresses", s.Key()),
				Next:    "set externalTrafficPolicy: Local, or admit all outside addresses and use loadBalancerSourceRanges",
			})
		}
	}
	return out
}

func (c *Conditions) needsClientAddress(backend netip.AddrPort, proto types.Proto) bool {
	sp := c.enforcedAt(backend.Addr())
	if sp == nil {
		return false
	}

	allows := func(id, where identity.NumericIdentity) bool {
		return sp.Matching(nil, c.Policies.Index(), policytypes.Ingress, id, where, proto, backend.Port())[0].Entry.Verdict == policytypes.Allow
	}
	world := ipcache.WorldOf(backend.Addr())
	if allows(world, identity.ForwardedOf(backend.Addr())) {
		return false
	}

	for peer := range sp.Peers() {
		if peer.CIDR == nil || peer.CIDR.Prefix.Addr().Is4() != backend.Addr().Is4() {
			continue
		}
		e := c.Addresses.Lookup(peer.CIDR.Prefix.Addr())
		if outside := e.Identity == e.PrefixIdentity; outside && allows(e.Identity, e.PrefixIdentity) {
			return true
		}
	}
	return allows(world, 0)
}

// enforcedAt returns the policy of a local pod or of this node; nil: none drops packets at the address.
func (c *Conditions) enforcedAt(a netip.Addr) *policy.SelectorPolicy {
	if c.Addresses.Lookup(a).Identity == identity.ReservedHost {
		return c.HostPolicy()
	}
	e := c.Endpoints.ByAddr(a)
	if e == nil || e.Row().Identity == 0 || e.Row().SettingsInForce().Audit {
		return nil
	}
	answer, _ := c.Policies.Resolve(e.Row().Subject()) // the endpoint reports a failure
	return answer.Policy
}
